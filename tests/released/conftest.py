collect_ignore = ["declare_state.py"]  # the end of a script, which cannot be imported
