"""Code that tests share. Its subpackages are named after the folders of tests that use them most."""
