package pipeline

import "go.yaml.in/yaml/v3"

// flatten replaces each list in a step's commands with its entries, if the list has an anchor or is an alias of one.
// Any other nested list stays an error, because it is probably an unquoted shell test such as `[ -f x ]`.
// The limits on the document's depth and expanded size bound the result.
func (r *reader) flatten(items []*yaml.Node, keyPath string) []*yaml.Node {
	var flat []*yaml.Node
	for _, item := range items {
		if item.Kind != yaml.SequenceNode || item.Anchor == "" {
			flat = append(flat, item)
			continue
		}
		inner, _ := r.items(item, keyPath)
		flat = append(flat, r.flatten(inner, keyPath)...)
	}
	return flat
}
