package checkout

// Deprecated: Use [IdleMirror].
//
//go:fix inline
type Idle = IdleMirror
