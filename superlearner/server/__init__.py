"""The HTTP servers, which combine the operations with the dashboard: ``superlearner serve`` and Jupyter's."""
