"""Tools for lesson authors: create, lint, preview, self-test and build lessons."""
