package grant

// Runs says what a job may do with the other builds of its repository. Build is *fsm.Build, whose package imports this one.
type Runs[Build any] struct {
	// NoRead is the rule that limits the job to its own build and the one that it follows, or empty.
	NoRead string
	// NoDispatch is the rule that forbids the job to start workflows, or empty. Apply also checks the ref.
	NoDispatch string
	// WhyUntrusted returns why the job must not use the results of a build, or "".
	WhyUntrusted func(Build) string
}
