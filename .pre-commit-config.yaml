# The hooks call what is installed in the project's environment, so they need no network:
#   test-venv/bin/pip install pre-commit && test-venv/bin/pre-commit install
repos:
  - repo: local
    hooks:
      - id: ruff-format
        name: ruff format
        entry: ruff format --force-exclude
        language: system
        types_or: [python, pyi]
      - id: ruff-check
        name: ruff check
        entry: ruff check --force-exclude
        language: system
        types_or: [python, pyi]
      - id: mypy
        name: mypy
        # The whole package: what a change breaks is often in another file.
        entry: mypy
        language: system
        types_or: [python, pyi]
        pass_filenames: false
