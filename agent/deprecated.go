package agent

// Deprecated: Use [SupersededFunc].
//
//go:fix inline
type Overtaken = SupersededFunc

// Deprecated: Use [LeaderHandler].
//
//go:fix inline
type Desk = LeaderHandler
