package node

import (
	"context"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/node/rotation"
)

// useKeys updates everything that derives from the cluster's keys: the admin token, sessions, the encryption of
// secrets, and the token files. It runs at startup and after each step of a key rotation.
func (n *node) useKeys(id cluster.Identity) error {
	accepted, cas := [][]byte(nil), [][]byte{id.CACert}
	for _, keys := range id.AcceptedKeys()[1:] {
		accepted, cas = append(accepted, keys.APISecret), append(cas, keys.CACert)
	}
	if err := n.auth.SetSecrets(id.APISecret, accepted...); err != nil {
		return err
	}
	if err := n.secrets.SetKeys(id.APISecret, id.DecryptionSecrets()...); err != nil {
		return err
	}

	files := nodeFiles{
		ID: id.NodeID, Name: n.cfg.Name, API: n.apiURL(), Cluster: n.cluster.Addr().String(),
		ca: tlstrust.Encode(cas...), apiToken: n.auth.Token(), joinToken: n.cluster.Token(),
	}
	if n.cfg.API.TLS.Enabled {
		files.LocalTLS = "https://" + n.localAddr()
	} else {
		files.Local = "http://" + n.localAddr()
	}
	return writeNodeFiles(n.cfg.DataDir, files, n.log)
}

// rotateKeys is the leader's loop that carries out key rotations.
func (n *node) rotateKeys(ctx context.Context) error {
	rotator := &rotation.Rotator{
		Cluster: n.cluster, Watch: n.replica.Watch, Proposer: n.proposer, Secrets: n.secrets,
		Log: n.log.With("part", "keys"),
	}
	return rotator.Lead(ctx)
}
