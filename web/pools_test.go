package web_test

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestClusterPageShowsPools(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	cookie := n.SignIn()
	getPage := func() string { return n.CallWithoutToken("GET", "/nodes", "", "Cookie", cookie).Want(200).Body }
	wantText(t, "no pools", getPage(), nil, []string{"Machine hours"})
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Must(fsm.Command{SetPools: &fsm.SetPools{Pools: []fsm.PoolSpec{{
		Name: "large", Trust: []fsm.TrustLevel{fsm.TrustFork}, Executor: "docker", Min: 1, Max: 20,
		Size: pipeline.Resources{CPU: 4000, Memory: 8 << 30},
	}}}})
	w.Must(fsm.Command{ChangePool: &fsm.ChangePool{Pool: "large", Add: "m1", Digest: make([]byte, 32)}})
	w.Must(fsm.Command{ChangePool: &fsm.ChangePool{Pool: "large", Status: &fsm.PoolStatus{Demand: 7, Error: "<b>quota"}}})
	wantText(t, "a pool", getPage(), []string{
		`"Demand">7<`, "0 busy, 0 idle, 1 starting", "1 to 20", `"Machine hours">0.0<`, "&lt;b&gt;quota",
	}, nil)
	w.Must(fsm.Command{SetPools: &fsm.SetPools{}})
	wantText(t, "a removed pool", getPage(), []string{"1 starting", "nothing destroys its machines"}, nil)
}
