package autoscale

import (
	"crypto/rand"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Pool is one pool of the pools file.
type Pool struct {
	fsm.PoolSpec

	Idle           time.Duration // how long a machine may have no job
	JoinTimeout    time.Duration // from the request of a machine until its worker must have joined
	CommandTimeout time.Duration
	Parallel       int // the limit of concurrent create commands, and that of destroy commands

	URL         string   // at which the workers reach the cluster; empty for the node's URL
	WorkerFlags []string // appended to the command of each worker
	Setup       string   // a script that runs on each machine before its worker starts

	Create, List, Destroy string // shell scripts; empty if the pool is external
}

// The lengths of the parts of a machine's name.
const (
	clusterLength = 8
	suffixLength  = 8
)

// machinePrefix returns the start of the names of a pool's machines.
func machinePrefix(clusterID, pool string) string {
	return "narwhal-" + clusterID[:clusterLength] + "-" + pool + "-"
}

func newMachineName(prefix string) string {
	return prefix + strings.ToLower(rand.Text()[:suffixLength])
}

// isMachineName reports whether newMachineName can have returned name. The prefix alone does not show that, because the
// name of another pool can start with this pool's.
func isMachineName(prefix, name string) bool {
	suffix, ok := strings.CutPrefix(name, prefix)
	return ok && len(suffix) == suffixLength && strings.Trim(suffix, "abcdefghijklmnopqrstuvwxyz234567") == ""
}
