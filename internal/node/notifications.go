package main

import "github.com/codepr/narwhal/notice"

// poster makes what tells forges and webhooks of builds while this node leads.
func (n *node) poster() *notice.Poster {
	id := n.cluster.Identity()
	cfg := notice.Config{
		Watch: n.replica.Watch, Propose: n.proposer.Propose, URL: n.cfg.url, Cluster: id.ClusterID, Series: id.Series(),
		Open: func(name string, sealed []byte) (string, error) { return n.secrets.Open("", name, sealed) },
		Log:  n.log.With("part", "notices"),
	}
	if n.traces != nil {
		cfg.Posted = n.traces.Posted
	}
	return notice.New(cfg)
}
