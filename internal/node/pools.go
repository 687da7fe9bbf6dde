package node

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/internal/doctor"
	"github.com/codepr/narwhal/internal/node/autoscale"
	"github.com/codepr/narwhal/internal/worker/gateway"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// scalePools creates and destroys the machines of pools. It also runs without any, to remove those of an earlier leader.
func (n *node) scalePools(ctx context.Context) error {
	return autoscale.Run(ctx, autoscale.Config{
		Pools: n.cfg.Pools, ClusterID: n.cluster.Identity().ClusterID, URL: n.cfg.API.URL,
		Dir: filepath.Join(n.cfg.DataDir, "new-machines"), Watch: n.replica.Watch, Propose: n.proposer.ProposeAll,
		Available: n.dispatcher.Available, Log: n.log.With("part", "pools"),
		NodeURLs: func() []string { return gateway.NodeURLs(n.cluster.Members()) },
		NewToken: func() (string, []byte) { return tunnel.NewToken(n.cluster.Identity().APISecret) },
	})
}

// poolsFlag shows only the names of the pools, because their commands can contain credentials.
func poolsFlag(pools []autoscale.Pool) doctor.Flag {
	var names, contents []string
	for _, p := range pools {
		names, contents = append(names, p.Name), append(contents, fmt.Sprintf("%#v", p))
	}
	return doctor.Flag{Name: "pools-file", Value: strings.Join(names, ","), Secret: strings.Join(contents, "\n")}
}
