package main

// What this version says by gossip of what it can talk to. A node that announces none, of
// before there were numbers, has 0.
const (
	// protocol is that of the messages between nodes. It is raised with a change of them
	// that a node of before could not take, after that one is released.
	protocol = 1
	// oldestProtocol is raised with the first release that need not talk to nodes of before
	// it: only then can what they need go.
	oldestProtocol = 0
)
