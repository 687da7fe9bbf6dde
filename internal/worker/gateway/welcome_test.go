package gateway

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/cluster"
)

func TestNodeURLsHaveAllVoters(t *testing.T) {
	var members []cluster.Member
	for i := range 2 * maxNodeURLs {
		members = append(members, cluster.Member{State: cluster.Alive, Offer: cluster.NodeInfo{APIAddr: fmt.Sprint("n", i)}})
	}
	for _, state := range []cluster.State{cluster.Left, cluster.Dead, cluster.Dead, cluster.Alive} {
		offer := cluster.NodeInfo{APIAddr: string(state), TLS: true}
		members = append(members, cluster.Member{State: state, InLog: true, Offer: offer})
	}

	got := NodeURLs(members)
	if len(got) != maxNodeURLs || !slices.Equal(got[:3], []string{"https://alive", "https://dead", "http://n0"}) {
		t.Errorf("got %v", got)
	}
}
