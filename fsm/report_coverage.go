package fsm

// Coverage summarizes an attempt's coverage reports. It counts lines, or statements for a Go profile.
type Coverage struct {
	Covered int `json:"covered"`
	Total   int `json:"total"`
	// Incomplete is true if a report could not be read to its end. The job's warnings say why.
	Incomplete bool `json:"incomplete,omitempty"`
}
