package notice

// Deprecated: Use [Notifier].
//
//go:fix inline
type Poster = Notifier
