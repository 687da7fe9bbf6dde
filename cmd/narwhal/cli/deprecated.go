package cli

// Deprecated: Use [ReadLimited].
//
//go:fix inline
func ReadSome(path string, limit int64) ([]byte, error) { return ReadLimited(path, limit) }
