package api_test

import (
	"net/url"
	"testing"

	"github.com/codepr/narwhal/api"
)

func TestNodes(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Nodes["b"].Down = true
	n := w.Nodes["a"]
	var list struct{ Nodes []api.Node }
	n.Call("GET", "/api/v1/nodes", "").Want(200).Decode(&list)
	if len(list.Nodes) != 2 || !list.Nodes[0].Leader || list.Nodes[1].Alive || list.Nodes[1].Capacity.CPU != 8000 {
		t.Errorf("nodes %+v", list.Nodes)
	}
	var node api.Node
	for _, text := range []string{"b", "host-b"} {
		n.Call("POST", "/api/v1/nodes/"+text+"/drain", "").Want(200).Decode(&node)
		if node.ID != "b" || !node.Drained {
			t.Errorf("drained %+v", node)
		}
		n.Call("POST", "/api/v1/nodes/"+text+"/resume", "").Want(200).Decode(&node)
		if node.ID != "b" || node.Drained {
			t.Errorf("resumed %+v", node)
		}
	}
	n.Call("GET", "/api/v1/nodes/host-a", "").Want(200).Decode(&node)
	if node.ID != "a" {
		t.Errorf("node %+v", node)
	}
	n.Call("GET", "/api/v1/nodes/"+url.PathEscape("../x"), "").WantProblem(404, api.CodeNotFound)
	n.Call("POST", "/api/v1/nodes/c/drain", "").WantProblem(404, api.CodeNotFound)
	for _, deadline := range []string{"soon", "-1s", "5"} {
		n.Call("POST", "/api/v1/nodes/b/drain?deadline="+deadline, "").WantProblem(422, api.CodeInvalid)
	}
	n.Call("POST", "/api/v1/leave", "").Want(200)
	if !n.Left || w.Nodes["b"].Left {
		t.Error("only the node that received the request must leave")
	}
}
