package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// The fixes for files with too few copies.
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
		findings = append(findings, ok("redundancy", "the voters keep a majority if %d of %d fail", spare, status.Voters))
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

// checkFiles reports the logs, artifacts, uploads and history segments that have too few copies.
func (d *Doctor) checkFiles(ctx context.Context, s *fsm.State) (findings []api.Finding) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	recent, archived := d.cfg.Census(ctx, s)
	if s.BuildCount() > 0 {
		findings = d.censusFindings(recent, "files of recent builds")
	}
	if lost := s.Manifest().LostBuilds(); lost > 0 {
		findings = append(findings, failure("redundancy",
			"start the offline voters; if no copy exists, run `narwhal build forget-lost`",
			"%d archived builds are on no live node, and are hidden", lost))
	}
	if len(s.Manifest().Segments) > 0 {
		findings = append(findings, d.censusFindings(archived, "files of archived builds")...)
	}
	return findings
}

func (d *Doctor) censusFindings(c replication.Census, files string) (findings []api.Finding) {
	if c.Unavailable > 0 {
		findings = append(findings, warning("redundancy", fixUnavailable, "%s on no live node: %s",
			files, describeFiles(c.Unavailable, c.UnavailableRefs)))
	}
	if c.Single > 0 && !d.cfg.KnowsPeers() { // checkQuorum already advises more nodes
		findings = append(findings, ok("redundancy", "%s on the cluster's only node: %d", files, c.Single))
	} else if c.Single > 0 {
		findings = append(findings, warning("redundancy", fixSingleCopy, "%s on only one live node: %s",
			files, describeFiles(c.Single, c.SingleRefs)))
	}
	if c.Err != nil {
		findings = append(findings, warning("redundancy", "fix the other findings, then run the checks again",
			"cannot check all %s: %v", files, c.Err))
	}
	if len(findings) == 0 {
		findings = append(findings, ok("redundancy", "all %s are on two nodes or in the bucket", files))
	}
	return findings
}

// describeFiles returns a count with its examples, such as "4 (log of job 42.1, upload of build 41, …)".
func describeFiles(count int, examples []fsm.BlobRef) string {
	var names []string
	for _, ref := range examples {
		// An upload can consist of several files, and a job can have several logs.
		if name := describeFile(ref); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if count > len(examples) {
		names = append(names, "…")
	}
	return fmt.Sprintf("%d (%s)", count, strings.Join(names, ", "))
}

func describeFile(ref fsm.BlobRef) string {
	switch ref.Kind {
	case fsm.BlobLog:
		return fmt.Sprintf("log of job %s", ref.Job)
	case fsm.BlobBundle:
		return fmt.Sprintf("upload of build %d", ref.Job.Build)
	case replication.Segment:
		return "history segment"
	}
	return fmt.Sprintf("artifacts of job %s", ref.Job)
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
