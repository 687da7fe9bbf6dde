package meter

// Deprecated: Use [DockerMetrics].
//
//go:fix inline
type Calls = DockerMetrics

// Deprecated: Use [RaftStats].
//
//go:fix inline
type Standing = RaftStats

// Deprecated: Use [BuildMetrics].
//
//go:fix inline
type Turns = BuildMetrics
