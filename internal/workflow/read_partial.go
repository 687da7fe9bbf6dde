package workflow

// ReadEvents returns only the entries of a workflow's "on", or nil if they are invalid. It tells which builds an invalid
// file is meant for.
func ReadEvents(data []byte) []Event {
	r := &reader{}
	root := r.document(data, &shape{keys: keys{"on": workflowShape.keys["on"]}, others: &shape{ignored: true}})
	if root == nil {
		return nil
	}
	if events := r.events(root.get("on")); len(r.errs) == 0 {
		return events
	}
	return nil
}
