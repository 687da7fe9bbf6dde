package book

// Deprecated: Use [Index].
//
//go:fix inline
type Book = Index

// Deprecated: Use [Index.Snapshot].
//
//go:fix inline
func (idx *Index) Now() *Index { return idx.Snapshot() }

// Deprecated: Use [Index.HighestStep].
//
//go:fix inline
func (idx *Index) Seen() int { return idx.HighestStep() }
