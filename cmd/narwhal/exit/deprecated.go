package exit

// Deprecated: Use [NoRestart].
//
//go:fix inline
const Foreign = NoRestart
