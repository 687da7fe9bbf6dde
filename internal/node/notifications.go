package node

import "github.com/codepr/narwhal/notice"

// newNotifier returns the sender of commit statuses and outgoing webhooks. Its loop runs on the leader.
func (n *node) newNotifier() *notice.Notifier {
	id := n.cluster.Identity()
	cfg := notice.Config{
		Watch: n.replica.Watch, Propose: n.proposer.Propose, URL: n.cfg.API.URL, Cluster: id.ClusterID, Series: id.Series(),
		Open: n.openClusterSecret,
		Log:  n.log.With("part", "notices"),
	}
	if n.traces != nil {
		cfg.Posted = n.traces.Posted
	}
	return notice.New(cfg)
}

// openClusterSecret decrypts a value that belongs to no repository, such as a forge's token.
func (n *node) openClusterSecret(name string, sealed []byte) (string, error) {
	return n.secrets.Open("", name, sealed)
}
