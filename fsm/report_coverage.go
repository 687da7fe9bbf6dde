package fsm

// Coverage summarizes an attempt's coverage reports. It counts lines, or statements for a Go profile.
type Coverage struct {
	Covered int `json:"covered"`
	Total   int `json:"total"`
	// Incomplete is true if a report could not be read to its end. The job's warnings say why.
	Incomplete bool `json:"incomplete,omitempty"`

	// Lines identifies the listed and the covered lines, so that the jobs of a build can be merged. Package
	// internal/job/coverage encodes it. It is nil if it was too large.
	Lines *[]byte `json:"-" cbor:"lines,omitempty" since:"12" optional:"true"`
	// MergeBase is the newest commit of the base branch that the job's commit contains, if that is known.
	MergeBase string `json:"merge_base,omitempty" since:"12" optional:"true"`
}

// maxBuildCoverage limits the total size of Coverage.Lines in all attempts of a build, in bytes.
const maxBuildCoverage = 256 << 10

// size returns the size of the lines. c may be nil.
func (c *Coverage) size() int {
	if c == nil || c.Lines == nil {
		return 0
	}
	return len(*c.Lines)
}
