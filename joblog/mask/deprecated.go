package mask

// Deprecated: Use [MinLength].
//
//go:fix inline
const Shortest = MinLength
