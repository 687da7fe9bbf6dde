package book

// Deprecated: Use [Index].
//
//go:fix inline
type Book = Index

// Deprecated: Use [Index.Snapshot].
//
//go:fix inline
func (b *Index) Now() *Index { return b.Snapshot() }

// Deprecated: Use [Index.HighestStep].
//
//go:fix inline
func (b *Index) Seen() int { return b.HighestStep() }
