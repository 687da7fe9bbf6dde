package doctor

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// The fixes for logs and artifacts with too few copies.
const (
	fixUnavailable = "start the offline nodes, or retry the builds that you need"
	fixSingleCopy  = "keep two nodes with free disk space online, or use --blob-bucket; copies are made within --repair-after"
)

// checkQuorum reports offline nodes, and whether the cluster survives the loss of a voter.
func checkQuorum(status api.Status) (findings []api.Finding) {
	switch spare := status.AliveVoters - (status.Voters/2 + 1); {
	case status.Leader == nil || spare < 0:
		findings = append(findings, failure("redundancy",
			"start the offline voters; if a majority is lost for good, see `narwhal recover --help`",
			"the cluster has no leader, or will lose it: %d of %d voters are alive", status.AliveVoters, status.Voters))
	case spare > 0:
		findings = append(findings, ok("redundancy", "%s", status.Tolerance))
	case status.AliveVoters < status.Voters:
		findings = append(findings, warning("redundancy", "start the offline voters", "%s", status.Tolerance))
	default:
		findings = append(findings, warning("redundancy",
			"run at least three nodes with `narwhal node --join`; one can be a small host with --voter-only",
			"%s", status.Tolerance))
	}
	for _, m := range status.Members {
		if name := cmp.Or(m.Name, string(m.ID)); !m.Alive {
			findings = append(findings, failure("redundancy",
				"start it, or remove it permanently with `narwhal nodes rm "+name+" --yes`", "node %s is offline", name))
		}
	}
	return findings
}

// checkReplicas counts the logs and artifacts that have too few live holders in the replicated state. It ignores
// caches, which jobs can rebuild.
func checkReplicas(s *fsm.State, status api.Status) (findings []api.Finding) {
	alive := make(map[fsm.NodeID]bool)
	for _, m := range status.Members {
		if m.Alive {
			alive[m.ID] = true
		}
	}
	var total, single, unavailable int
	for ref, b := range s.Blobs() {
		if ref.Kind != fsm.BlobLog && ref.Kind != fsm.BlobArchive {
			continue
		}
		total++
		switch live := len(slices.DeleteFunc(slices.Clone(b.Holders), func(id fsm.NodeID) bool { return !alive[id] })); {
		case slices.ContainsFunc(b.Holders, fsm.NodeID.IsBucket):
		case live == 0:
			unavailable++
		case live == 1:
			single++
		}
	}
	if lost := s.Manifest().LostBuilds(); lost > 0 {
		findings = append(findings, failure("redundancy", "start the offline voters, or restore a backup",
			"%d archived builds are on no live node, and are hidden", lost))
	}
	if unavailable > 0 {
		findings = append(findings, warning("redundancy", fixUnavailable,
			"%d of %d logs and artifacts of recent builds are on no live node", unavailable, total))
	}
	if single > 0 {
		findings = append(findings, warning("redundancy", fixSingleCopy,
			"%d of %d logs and artifacts of recent builds are on only one live node", single, total))
	}
	if len(findings) == 0 && total > 0 {
		findings = append(findings, ok("redundancy",
			"all %d logs and artifacts of recent builds are on two nodes or in the bucket", total))
	}
	return findings
}

// checkBucket reports the nodes that cannot use the bucket, if there is one.
func checkBucket(status api.Status) (findings []api.Finding) {
	if status.Disagreement != "" {
		findings = append(findings, failure("bucket", "give every node the same --blob-bucket", "%s", status.Disagreement))
	}
	for _, m := range status.Members {
		if m.Alive && m.Bucket != nil && m.Bucket.Down {
			findings = append(findings, failure("bucket", "check the node's bucket credentials; its log has the error",
				"%s cannot use the bucket; %d uploads are pending", m.Name, m.Bucket.Waiting))
		}
	}
	if len(findings) == 0 && status.Bucket != nil {
		findings = append(findings, ok("bucket", "all live nodes can use the bucket"))
	}
	return findings
}
