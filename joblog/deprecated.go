package joblog

// Deprecated: Use [Truncate].
//
//go:fix inline
func Bound(path string, limit int64) error { return Truncate(path, limit) }

// Deprecated: Use [SystemRecord].
//
//go:fix inline
func After(log []byte, text string) []byte { return SystemRecord(log, text) }
