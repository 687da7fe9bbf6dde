package mend

// Deprecated: Use [Repairer].
//
//go:fix inline
type Mender = Repairer

// Deprecated: Use [ClusterView].
//
//go:fix inline
type Sight = ClusterView

// Deprecated: Use [MissingReplica].
//
//go:fix inline
type Lack = MissingReplica
