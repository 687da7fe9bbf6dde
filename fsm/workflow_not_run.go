package fsm

// leftToForge reports whether the job is not run here if it is reached. The forge's own CI may report it.
func (j *Job) leftToForge() bool { return j.declared().workflow().NotRun != "" }

// mayAddNoStatus reports whether j is a placeholder whose jobs may all be left to the forge.
func (j *Job) mayAddNoStatus() bool { return j.declared().workflow().MayNotRun }
