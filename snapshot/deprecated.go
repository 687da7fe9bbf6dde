package snapshot

// Deprecated: Use [MinPassphraseLen].
//
//go:fix inline
const Shortest = MinPassphraseLen

// Deprecated: Use [ErrNotSnapshot].
var ErrNotOne = ErrNotSnapshot
