"""What all widgets are built on: their base classes, and how they follow a cluster. They need the ``lab`` extra."""
