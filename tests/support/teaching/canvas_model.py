"""A model of Canvas's gradebook, after ``lib/gradebook_importer.rb`` in instructure/canvas-lms."""

import re

STUDENT_COLUMNS = ["Student", "ID", "SIS Login ID", "Section"]


class Canvas:
    def __init__(self, students: dict[str, str], *titles: str) -> None:
        #: Names by id.
        self.students = students
        self.titles: dict[int, str] = {}
        self.points: dict[int, str] = {}
        #: By assignment and student, as they are exported.
        self.grades: dict[tuple[int, str], str] = {}
        self._last_id = 900  # not itertools.count, which Python 3.14 cannot copy
        for title in titles:
            self.create(title)

    def create(self, title: str) -> int:
        self._last_id += 1
        id = self._last_id
        self.titles[id] = title
        self.points[id] = "2.50"
        return id

    def find(self, title: str) -> int | None:
        return next((id for id in self.titles if self.titles[id] == title), None)

    def grade(self, assignment: int | None, student: str) -> str:
        return self.grades.get((assignment, student), "") if assignment in self.titles else ""

    def export(self) -> list[list[str]]:
        rows = [
            [*STUDENT_COLUMNS, *(f"{title} ({id})" for id, title in self.titles.items()), "Current Points"],
            ["    Points Possible", "", "", "", *(self.points[id] for id in self.titles), "(read only)"],
        ]
        for student, name in self.students.items():
            grades = [self.grade(id, student) for id in self.titles]
            total = sum(float(one) for one in grades if one not in ("", "EX"))
            rows.append([name, student, name, "A", *grades, f"{total:.2f}"])
        return rows

    def upload(self, table: list[list[str]]) -> None:
        """Import a table, and accept the preview. Every cell counts, so an empty one removes a grade."""
        header, *rows = table
        assert header[: len(STUDENT_COLUMNS)] == STUDENT_COLUMNS, "Invalid header row"
        names = [name for name in header[len(STUDENT_COLUMNS) :] if "Current Points" not in name]
        # calc_assignment_indices: of two columns for one assignment, the last is read.
        places = {self._assignment(name): header.index(name) for name in names}
        for row in rows:
            for id, at in places.items():
                cell = row[at] if row[at] in ("", "EX") else f"{float(row[at]):.2f}"
                if "Points Possible" in row[0]:
                    self.points[id] = cell or self.points[id]
                else:
                    self.grades[id, row[1]] = cell

    def _assignment(self, heading: str) -> int:
        """parse_assignments: by its id, or else by the whole heading as a title, or else a new one."""
        match = re.fullmatch(r"(.*) \((\d+)\)", heading)
        if match and int(match[2]) in self.titles:
            return int(match[2])
        return self.find(heading) or self.create(match[1] if match else heading)
