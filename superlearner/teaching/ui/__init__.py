"""What a lesson displays: choices, feedback, replays, the course map and the reset button."""
