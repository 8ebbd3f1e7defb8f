"""Plots as plain data, the Bokeh figures that draw them, and their widget."""
