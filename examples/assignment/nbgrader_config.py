"""nbgrader's settings for this folder."""

c = get_config()  # noqa: F821 -- nbgrader defines it
c.CourseDirectory.course_id = "grail"
c.Execute.timeout = 300  # seconds for a cell; the default of 30 is short for a busy machine
