package pipeline

// Deprecated: Use [MaxEncoded].
//
//go:fix inline
const MaxWritten = MaxEncoded

// Deprecated: Use [Pipeline.Encode].
//
//go:fix inline
func (p Pipeline) Written() ([]byte, error) { return p.Encode() }
