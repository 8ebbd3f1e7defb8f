"""The batch job in which this process runs."""

import os
import re

#: Where Slurm, PBS, Moab, LSF, OAR and Grid Engine put the id that they returned at submission.
_JOB_ID_VARIABLES = (
    "SLURM_ARRAY_JOB_ID",
    "SLURM_JOB_ID",
    "PBS_JOBID",
    "MOAB_JOBID",
    "LSB_JOBID",
    "OAR_JOB_ID",
    "JOB_ID",
)


def job_id() -> str | None:
    """Return the job's number, without a server's name or an array index; None outside of a job."""
    matches = (re.search(r"\d+", os.environ.get(name, "")) for name in _JOB_ID_VARIABLES)
    return next((match[0] for match in matches if match), None)
