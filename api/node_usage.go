package api

import "github.com/codepr/narwhal/fsm"

// usageSource is Deps.Usage. Its figures replace those from gossip, which are older.
type usageSource func() map[fsm.NodeID]NodeUsage

func (source usageSource) get() map[fsm.NodeID]NodeUsage {
	if source == nil {
		return nil
	}
	return source()
}

// addToNodes sets the usage of the nodes, and returns them.
func (source usageSource) addToNodes(nodes []Node) []Node {
	usage := source.get()
	for i := range nodes {
		if used, ok := usage[nodes[i].ID]; ok {
			nodes[i].Used = &used
		}
	}
	return nodes
}

// addToMembers sets the usage of the members, and returns them.
func (source usageSource) addToMembers(members []Member) []Member {
	usage := source.get()
	for i := range members {
		if used, ok := usage[members[i].ID]; ok {
			members[i].Used = &used
		}
	}
	return members
}
