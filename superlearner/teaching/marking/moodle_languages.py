"""The words and dates of a grading worksheet. The words are those of Moodle's language packs, in ``assign.php``."""

import re

from superlearner._util.immutable import immutable
from superlearner.teaching.export.parsing import fold

_TIME = re.compile(r"(?P<hour>\d\d?):(?P<minute>\d\d)(:\d\d)? ?(?P<half>[ap]m)?")
_YEAR_FIRST = re.compile(r"(\d{4})\D+(\d\d?)\D+(\d\d?)")


@immutable
class Language:
    """One translation of the worksheet."""

    # The headings.
    status: str
    grade: str
    maximum: str
    scale: str
    workflow: str
    can_change: str
    submitted_at: str
    graded_at: str
    # The first part of a status.
    nothing: str
    submitted: str
    draft: str
    reopened: str
    #: A pattern for a later part.
    late: str
    #: In the column `can_change`.
    no: str
    #: Their names, separated by spaces; empty if dates have only numbers.
    months: str

    def minute(self, date: str) -> tuple[int, ...] | None:
        """Return the year, month, day, hour and minute of a date; None if it is not understood.

        >>> ENGLISH.minute("Friday, 1 January 2027, 9:28 PM")
        (2027, 1, 1, 21, 28)
        """
        text = fold(date)
        time = _TIME.search(text)
        day = self._day(_TIME.sub("", text))
        if time is None or day is None:
            return None
        hour = int(time["hour"])
        if time["half"]:
            hour = hour % 12 + (12 if time["half"] == "pm" else 0)
        return *day, hour, int(time["minute"])

    def _day(self, text: str) -> tuple[int, ...] | None:
        if numbers := _YEAR_FIRST.match(text):
            return tuple(map(int, numbers.groups()))
        words = re.findall(r"\w+", text)
        month = next((at for at, name in enumerate(self.months.split(), 1) if name in words), None)
        found = re.search(r"\b(?P<day>\d\d?)\D+(?P<year>\d{4})\b", text)
        return (int(found["year"]), month, int(found["day"])) if month and found else None


ENGLISH = Language(
    status="Status",
    grade="Grade",
    maximum="Maximum grade",
    scale="Scale",
    workflow="Marking workflow state",
    can_change="Grade can be changed",
    submitted_at="Last modified (submission)",
    graded_at="Last modified (grade)",
    nothing="No submission",
    submitted="Submitted for grading",
    draft="Draft (not submitted)",
    reopened="Reopened",
    late="(.+) late",
    no="No",
    months="january february march april may june july august september october november december",
)
_GERMAN = Language(
    status="Status",
    grade="Bewertung",
    maximum="Bestwertung",
    scale="Skala",
    workflow="Status des Bewertungsworkflows",
    can_change="Bewertung kann geändert werden",
    submitted_at="Zuletzt geändert (Abgabe)",
    graded_at="Zuletzt geändert (Bewertung)",
    nothing="Keine Abgabe",
    submitted="Zur Bewertung abgegeben",
    draft="Entwurf (nicht abgegeben)",
    reopened="Erneut geöffnet",
    late="(.+) zu spät",
    no="Nein",
    months="januar februar märz april mai juni juli august september oktober november dezember",
)
_FRENCH = Language(
    status="Statut",
    grade="Note",
    maximum="Note maximale",
    scale="Barème",
    workflow="Statut du flux d\u2019évaluation",
    can_change="La note peut être modifiée",
    submitted_at="Dernière modification (travail remis)",
    graded_at="Dernière modification (note)",
    nothing="Pas de travail remis",
    submitted="Remis pour évaluation",
    draft="Brouillon (non remis)",
    reopened="Rouvert",
    late="en retard de (.+)",
    no="Non",
    months="janvier février mars avril mai juin juillet août septembre octobre novembre décembre",
)
_SPANISH = Language(
    status="Estado",
    grade="Calificación",
    maximum="Calificación máxima",
    scale="Escala",
    workflow="Estado del workflow (flujo de trabajo) de calificaciones",
    can_change="La calificación puede ser cambiada",
    submitted_at="Última modificación (entrega)",
    graded_at="Última modificación (calificación)",
    nothing="Sin entrega",
    submitted="Enviado para calificar",
    draft="Borrador (no enviado)",
    reopened="Reabierto",
    late="(.+) después",
    no="No",
    months="enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre",
)
_JAPANESE = Language(
    status="ステータス",
    grade="評点",
    maximum="最大評点",
    scale="評価尺度",
    workflow="採点ワークフローステータス",
    can_change="評点変更可",
    submitted_at="最終更新日時 (提出)",
    graded_at="最終更新日時 (評定)",
    nothing="提出なし",
    submitted="評定のために提出済み",
    draft="下書き (未提出)",
    reopened="再オープン",
    late="(.+) 遅く提出",
    no="No",
    months="",
)
LANGUAGES = (ENGLISH, _GERMAN, _FRENCH, _SPANISH, _JAPANESE)
