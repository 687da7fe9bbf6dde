package narwhal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/codepr/narwhal/"

// mayImport lists every product package and the project packages that it may import. docs/architecture.md describes
// them. The components api, agent, sched, runner and cluster never import each other. If one needs another, it declares
// an interface, and internal/node connects them.
var mayImport = map[string]string{
	// Commands
	"cmd/narwhal": `api internal/job/causetext internal/job/views joblog/book
		access agent bucket checkout cluster cmd/narwhal/cli cmd/narwhal/exit cmd/narwhal/flags
		cmd/narwhal/internal/dotenv cmd/narwhal/internal/help cmd/narwhal/internal/localrun cmd/narwhal/terminal
		executor fsm internal/backup internal/worker/tunnel internal/history/testhistory
		internal/job/buildcache/cacheserver internal/job/buildcache/goprog internal/job/dockerproxy
		internal/job/imagebuild internal/job/statustext internal/job/sudo internal/lib/stage internal/lib/textfile
		internal/lib/tlstrust internal/node internal/node/acme internal/node/autoscale internal/node/https internal/settings
		internal/worker internal/worker/remote joblog link pipeline replica runner supervise trace
		cmd/narwhal/internal/durationflag internal/workflow/runnertools internal/workflow/runnerprofile internal/job/engine`,
	"cmd/narwhal/cli": `access api api/client archive bucket bundle cluster cmd/narwhal/exit cmd/narwhal/flags
		cmd/narwhal/internal/contexts cmd/narwhal/internal/drill cmd/narwhal/internal/help
		cmd/narwhal/internal/importer cmd/narwhal/internal/importer/draft cmd/narwhal/internal/importer/source
		cmd/narwhal/internal/localsource cmd/narwhal/terminal fsm inbox internal/backup internal/backup/destination
		internal/doctor internal/job/causetext internal/job/statustext internal/job/testlist internal/lib/backoff
		internal/lib/bootstraptoken internal/lib/textfile internal/lib/tlstrust internal/localcluster internal/remoteexec
		internal/settings internal/storage joblog/mask junit pipeline pipeline/sketch runner snapshot
		internal/workflow internal/workflow/lint cmd/narwhal/internal/durationflag`,
	"cmd/narwhal/flags":             `cmd/narwhal/exit cmd/narwhal/internal/help internal/lib/textfile pipeline`,
	"cmd/narwhal/exit":              "",
	"cmd/narwhal/terminal":          "cmd/narwhal/exit fsm internal/job/statustext",
	"cmd/narwhal/internal/help":     "",
	"cmd/narwhal/internal/contexts": "internal/lib/textfile",
	"cmd/narwhal/internal/localrun": `api archive blob bundle cluster cmd/narwhal/internal/localrun/dockerconfig
		cmd/narwhal/internal/localsource executor fsm internal/forge/activity internal/job/grant internal/job/registry internal/lib/backoff
		internal/lib/stage internal/job/imagebuild internal/origin internal/settings internal/storage internal/worker internal/workflow
		internal/workflow/event internal/workflow/jobspec joblog link pipeline replica runner sched secret supervise
		internal/storage/cacheindex internal/workflow/payload
		internal/workflow/actionsapi internal/workflow/results/channel`,
	"cmd/narwhal/internal/localsource": "bundle pipeline",
	"cmd/narwhal/internal/drill":       "api api/client bundle fsm internal/localcluster",
	"internal/localcluster":            `api/client fsm internal/lib/backoff internal/lib/tlstrust supervise`,

	// Node
	"internal/node": `access agent api bucket bundle cluster copies executor fsm heads inbox internal/backup
		internal/backup/destination internal/doctor internal/forge internal/forge/jobtoken internal/forge/repos
		internal/forge/health
		internal/worker/gateway internal/worker/tunnel internal/history internal/history/testhistory internal/identity
		internal/job/causetext internal/job/credential internal/job/outline internal/lib/backoff
		internal/lib/bootstraptoken internal/lib/errmark internal/lib/hostaddr internal/lib/stage internal/lib/tlstrust internal/node/acme
		internal/node/activities internal/node/autoscale internal/node/connector internal/node/discovery internal/node/https
		internal/node/latepush internal/node/mirroring internal/node/pullrequests internal/node/rotation internal/node/trigger
		internal/origin internal/peer internal/settings internal/signin internal/storage
		internal/storage/cacheindex internal/storage/logindex internal/worker internal/workflow
		internal/workflow/event link meter notice pipeline replica runner sched secret snapshot trace web
		internal/node/checklist internal/workflow/preview internal/workflow/actionsapi`,
	"internal/worker": `blob checkout cluster executor fsm internal/forge internal/forge/source
		internal/imageshare internal/job/credential internal/lib/gitversion internal/lib/textfile internal/peer
		internal/settings link pipeline runner secret supervise
		internal/workflow/actionsapi internal/workflow/results/channel`,
	"internal/worker/gateway": `checkout cluster fsm internal/forge internal/worker/permit internal/worker/tunnel
		internal/job/checkpoint internal/job/credential internal/lib/backoff internal/peer internal/settings
		internal/storage internal/storage/cacheindex internal/worker link secret internal/lib/gatewayseed
		internal/workflow/actionsapi internal/workflow/jobspec`,
	"internal/worker/permit": `fsm internal/job/grant internal/storage/cacheindex internal/workflow/jobspec link pipeline sched`,
	"internal/worker/tunnel": `fsm internal/lib/gatewayseed internal/peer link pipeline`,
	"internal/worker/remote": `api blob checkout cluster fsm internal/worker/tunnel internal/lib/atomicfile
		internal/lib/backoff internal/lib/errmark internal/lib/tlstrust internal/peer
		internal/storage internal/storage/cacheindex internal/worker joblog link pipeline runner secret`,
	"internal/peer":       "fsm internal/lib/errmark",
	"internal/lib/stage":  "",
	"internal/node/https": "internal/lib/textfile internal/lib/tlstrust",
	"internal/node/acme":  "fsm internal/lib/backoff internal/peer",
	"internal/doctor": `agent api cluster executor fsm internal/forge/health internal/job/imagebuild
		internal/lib/diskusage internal/lib/gitversion internal/peer internal/settings internal/storage/replication pipeline runner`,

	// Cluster and state
	"cluster": `internal/lib/atomicfile internal/lib/backoff internal/lib/bootstraptoken internal/lib/hostaddr
		internal/lib/gatewayseed internal/lib/ratelimit`,
	"fsm": `internal/forge/activity internal/job/grant internal/workflow/jobspec pipeline internal/job/credential
		internal/job/buildcache fsm/internal/radix`,
	"fsm/internal/radix": "",
	"internal/job/grant": `internal/job/credential pipeline`,
	"replica":            "fsm",
	"internal/settings": `fsm internal/lib/textfile internal/workflow/jobspec internal/workflow/runson pipeline
		internal/job/credential internal/job/buildcache internal/job/grant`,
	"internal/history":       "blob fsm internal/forge/activity internal/lib/backoff internal/settings internal/workflow/jobspec",
	"link":                   "fsm internal/job/grant internal/lib/backoff internal/workflow/jobspec pipeline",
	"internal/node/rotation": "cluster fsm internal/lib/backoff secret",
	"secret":                 "",
	"internal/backup": `cluster fsm internal/backup/destination internal/history internal/lib/atomicfile
		internal/settings internal/storage secret snapshot`,
	"internal/backup/destination": "",
	"snapshot":                    "",

	"internal/node/autoscale": "fsm internal/lib/textfile internal/lib/yamldoc pipeline sched",
	"internal/node/discovery": "",
	"internal/node/mirroring": "checkout fsm internal/lib/backoff internal/peer",

	"internal/insights":            "fsm pipeline",
	"internal/history/testhistory": "fsm internal/history internal/job/testresult",

	"internal/node/checklist": `api fsm internal/forge internal/job/credential internal/job/grant internal/origin
		internal/settings internal/workflow internal/workflow/jobspec internal/workflow/preview internal/workflow/runson
		link pipeline sched`,

	// Forges
	"agent": `fsm inbox internal/forge/activity internal/forge/webhooksig internal/lib/backoff internal/origin
		internal/workflow/payload`,
	"inbox":                  "fsm",
	"heads":                  "fsm internal/forge internal/lib/backoff internal/settings",
	"internal/node/latepush": "agent fsm heads",
	"notice": `fsm internal/forge internal/forge/webhooksig internal/job/outline internal/job/statustext internal/lib/backoff
		internal/lib/tlstrust internal/origin internal/settings`,
	"internal/node/connector":   "api fsm internal/forge internal/forge/repos internal/origin internal/lib/errmark internal/lib/tlstrust",
	"internal/forge":            "fsm internal/job/failedstart internal/lib/errmark internal/lib/backoff internal/forge/activity internal/forge/health internal/lib/tlstrust",
	"internal/origin":           "fsm",
	"internal/forge/jobtoken":   "fsm internal/forge internal/job/credential internal/job/grant internal/lib/backoff",
	"internal/forge/source":     "bundle fsm internal/forge link pipeline",
	"internal/forge/health":     "fsm internal/origin",
	"internal/forge/repos":      "fsm internal/lib/errmark internal/lib/tlstrust internal/origin internal/settings",
	"internal/forge/webhooksig": "",

	"internal/forge/activity": "",
	"internal/node/activities": `agent fsm internal/forge internal/forge/activity internal/job/credential internal/lib/backoff
		internal/lib/tlstrust`,
	"internal/node/pullrequests": `agent fsm internal/forge internal/forge/activity internal/lib/backoff
		internal/workflow/expr internal/workflow/payload`,

	// Pipelines
	"pipeline": `internal/forge/activity internal/lib/textfile internal/lib/yamldoc internal/workflow/jobspec internal/job/credential internal/workflow/expr
		internal/workflow/dockerflags internal/job/buildcache`,

	"internal/job/buildcache/goprog": "internal/job/buildcache internal/lib/tlstrust",
	"internal/job/buildcache/packstore": `archive internal/job/buildcache
		internal/workflow/results/channel joblog/mask`,

	"pipeline/sketch":         "",
	"internal/job/buildcache": "",
	"junit":                   "fsm internal/job/reportformat internal/job/testoutput internal/job/testresult internal/lib/xmlfile joblog/mask",

	// Workflows
	"internal/workflow/expr":    "",
	"internal/workflow/jobspec": "internal/workflow/expr",

	"internal/workflow/steps": `fsm internal/job/credential internal/job/script internal/job/workflowcmd internal/workflow
		internal/workflow/commands internal/workflow/expr internal/workflow/jobspec joblog/mask pipeline
		internal/job/engine/enginesocket internal/job/imagebuild internal/workflow/runnerprofile internal/workflow/glob`,

	"internal/workflow/runnerprofile": "",
	"internal/job/sudo":               "",

	"internal/workflow/event": `fsm internal/forge/activity internal/workflow internal/workflow/expr
		internal/workflow/filter internal/workflow/jobspec internal/workflow/payload link pipeline`,

	"internal/workflow/filter": "",

	"internal/workflow/preview": `fsm internal/forge/activity internal/workflow internal/workflow/event
		internal/workflow/expr internal/workflow/filter internal/workflow/obstacles link pipeline`,

	"internal/workflow/services": `internal/job/portrelay internal/workflow/expr internal/workflow/jobspec
		internal/job/dockerproxy`,

	"internal/workflow/plan": `fsm internal/workflow internal/workflow/dockerflags
		internal/workflow/event internal/workflow/expr internal/workflow/jobspec internal/workflow/runson link pipeline
		internal/forge/activity internal/job/credential internal/workflow/preview`,
	"internal/workflow/dockerflags": "",
	"internal/workflow/tokenuse":    "internal/job/credential",
	"internal/workflow/obstacles":   "internal/workflow internal/workflow/jobspec internal/workflow/runnertools internal/workflow/runson pipeline",
	"internal/workflow/runson":      "internal/workflow pipeline",

	"internal/workflow/payload": "internal/workflow/expr",

	"internal/workflow/commands": "internal/job/workflowcmd internal/lib/textfile joblog/ansi joblog/mask",

	"internal/workflow": `internal/forge/activity internal/lib/textfile internal/lib/yamldoc internal/workflow/expr internal/workflow/filter internal/workflow/jobspec pipeline
		internal/job/credential`,

	"internal/workflow/lint": `internal/lib/textfile internal/lib/yamldoc internal/workflow internal/workflow/jobspec internal/workflow/plan pipeline
		internal/workflow/dockerinputs internal/workflow/expr internal/workflow/obstacles
		fsm internal/settings internal/workflow/actions/allowlist internal/workflow/runson`,

	"internal/workflow/results": `archive internal/job/jobpath internal/job/loopback internal/workflow/results/channel
		internal/workflow/results/resultspb
		internal/workflow/jobspec`,
	"internal/workflow/actionsapi": `fsm internal/history internal/job/grant internal/origin internal/settings
		internal/workflow/event internal/workflow/jobspec internal/workflow/results/channel`,
	"internal/workflow/apiproxy": `internal/job/loopback internal/lib/tlstrust internal/workflow
		internal/workflow/results/channel joblog/mask`,
	"internal/workflow/results/resultspb": "",
	"internal/workflow/results/channel":   `archive internal/lib/backoff internal/job/credential`,
	"internal/workflow/runnertools":       "",
	"internal/workflow/toolcache":         "archive internal/workflow/results/channel",

	"internal/workflow/actions/allowlist": "internal/workflow internal/workflow/jobspec",

	"internal/workflow/actions": `internal/workflow/actions/allowlist
		archive blob checkout fsm internal/job/cachekey internal/lib/filetree internal/workflow
		internal/workflow/expr internal/workflow/jobspec internal/workflow/nativecheckout link pipeline
		internal/workflow/dockerinputs internal/workflow/runson`,
	"internal/workflow/dockerinputs": "internal/workflow/expr internal/workflow/jobspec",
	"internal/workflow/nativedocker": `archive internal/job/imagebuild internal/workflow/dockerinputs internal/workflow/expr
		internal/workflow/nativecheckout internal/workflow/results/channel internal/workflow/steps pipeline internal/job/registry`,
	"internal/workflow/nativecheckout": `internal/job/keptcheckout internal/lib/filetree internal/lib/gitconfig
		internal/workflow/expr internal/workflow/jobspec internal/workflow/steps`,
	"internal/workflow/nativeartifact": `archive internal/workflow/expr internal/workflow/glob internal/workflow/jobspec
		internal/workflow/results internal/workflow/results/channel internal/workflow/steps`,
	"internal/workflow/glob": "",
	"internal/lib/filehole":  "",
	"internal/lib/filetree":  "",
	"internal/lib/gitconfig": "",

	// Import
	"cmd/narwhal/internal/importer": `cmd/narwhal/internal/importer/draft cmd/narwhal/internal/importer/github
		cmd/narwhal/internal/importer/gitlab cmd/narwhal/internal/importer/source
		cmd/narwhal/internal/importer/woodpecker`,
	"cmd/narwhal/internal/importer/computed": "cmd/narwhal/internal/importer/draft",
	"cmd/narwhal/internal/importer/condition": `cmd/narwhal/internal/importer/computed
		cmd/narwhal/internal/importer/draft cmd/narwhal/internal/importer/source pipeline`,
	"cmd/narwhal/internal/importer/github": `cmd/narwhal/internal/importer/computed cmd/narwhal/internal/importer/draft
		cmd/narwhal/internal/importer/source internal/forge/activity internal/job/credential internal/workflow
		internal/workflow/dockerflags internal/workflow/dockerinputs internal/workflow/expr internal/workflow/filter
		internal/workflow/jobspec internal/workflow/lint internal/workflow/plan internal/workflow/runson pipeline`,
	"cmd/narwhal/internal/importer/gitlab": `cmd/narwhal/internal/importer/computed
		cmd/narwhal/internal/importer/condition cmd/narwhal/internal/importer/draft cmd/narwhal/internal/importer/source`,
	"cmd/narwhal/internal/importer/woodpecker": `cmd/narwhal/internal/importer/computed
		cmd/narwhal/internal/importer/condition cmd/narwhal/internal/importer/draft cmd/narwhal/internal/importer/source
		pipeline`,
	"cmd/narwhal/internal/importer/draft":  "internal/workflow/expr pipeline",
	"cmd/narwhal/internal/importer/source": `cmd/narwhal/internal/importer/draft internal/lib/shellparse internal/lib/textfile`,

	// Jobs
	"internal/job/engine": `internal/job/dockerproxy internal/job/engine/enginesocket internal/job/jobsocket
		internal/job/portrelay internal/job/pullcache internal/lib/backoff internal/lib/diskusage internal/lib/tlstrust`,
	"internal/job/engine/enginesocket": "internal/job/jobsocket internal/job/portrelay internal/lib/backoff",
	"internal/job/portrelay":           "internal/lib/backoff",
	"internal/job/jobpath":             "archive",
	"internal/job/jobsocket":           "",
	"internal/job/reportfinder":        "archive internal/job/reportformat",
	"internal/job/testoutput":          "fsm joblog joblog/ansi",

	"sched": `fsm internal/job/cachekey internal/job/credential internal/job/grant internal/job/statustext internal/lib/backoff internal/origin
		internal/forge/activity internal/settings internal/workflow/jobspec internal/workflow/tokenuse joblog/mask link pipeline`,
	"runner": `internal/job/keptcheckout internal/job/views
		archive executor fsm internal/job/addmask internal/job/cachekey internal/job/checkpoint internal/job/coverage
		internal/job/detach internal/job/statustext internal/lib/atomicfile internal/lib/backoff internal/lib/diskusage
		internal/job/reportfinder internal/job/testoutput internal/job/pullcache
		joblog junit link pipeline runner/internal/failure internal/job/grant
		runner/internal/planner runner/internal/reuse internal/workflow/results/channel
		internal/workflow/actions internal/workflow/jobspec internal/workflow/nativecheckout internal/job/credential
		internal/storage/cacheindex
		internal/workflow/preview internal/lib/tlstrust internal/workflow`,
	"executor": `internal/job/views internal/workflow/nativeartifact
		executor/internal/imagestore executor/internal/jobnet executor/internal/label
		executor/internal/netns executor/internal/nodejs executor/internal/warmpool fsm internal/imageshare
		internal/job/detach internal/job/dockerproxy internal/job/credential internal/job/grant internal/job/jobsocket
		internal/job/imagebuild internal/lib/backoff internal/lib/errmark internal/lib/tlstrust
		internal/lib/cgroupmem internal/job/reportfinder internal/workflow/runnerprofile
		internal/job/pullcache internal/job/registry
		internal/remoteexec internal/workflow internal/workflow/event internal/workflow/expr
		internal/workflow/runnertools
		internal/workflow/jobspec internal/workflow/steps internal/workflow/toolcache
		joblog joblog/mask link pipeline supervise internal/job/addmask internal/job/buildcache
		internal/job/engine internal/job/engine/enginesocket executor/internal/emptyimage internal/lib/engineclient`,
	"supervise": `internal/job/views internal/job/jobpath
		archive fsm internal/job/coverage internal/job/imagebuild internal/job/script internal/job/testlist
		internal/lib/backoff internal/lib/cgroupmem internal/lib/diskusage internal/lib/textfile internal/remoteexec
		internal/job/reportfinder internal/job/addmask internal/job/outline internal/workflow/commands internal/workflow/jobspec
		internal/workflow/nativecheckout internal/workflow/results internal/workflow/results/channel
		internal/workflow/runnerprofile internal/job/sudo
		internal/workflow/services internal/workflow/steps internal/workflow/toolcache joblog joblog/mask pipeline
		internal/job/credential internal/identity/tokenserver internal/workflow/expr internal/workflow/runnertools
		internal/workflow/nativeartifact internal/workflow/nativedocker internal/job/loopback internal/job/buildcache
		internal/job/buildcache/cacheserver internal/job/buildcache/goprog internal/job/buildcache/packstore
		internal/workflow/apiproxy
		internal/job/engine/enginesocket internal/job/jobsocket`,
	"executor/internal/nodejs":     "internal/lib/filetree",
	"executor/internal/label":      "fsm",
	"executor/internal/jobnet":     "executor/internal/label fsm",
	"executor/internal/netns":      "executor/internal/emptyimage executor/internal/label",
	"executor/internal/emptyimage": "",
	"executor/internal/imagestore": `executor/internal/label fsm internal/imageshare internal/lib/atomicfile
		internal/lib/engineclient internal/lib/errmark pipeline`,
	"executor/internal/warmpool": `executor/internal/netns fsm internal/lib/atomicfile internal/lib/backoff pipeline
		supervise`,
	"runner/internal/failure": "fsm internal/lib/diskusage",
	"runner/internal/planner": `fsm internal/workflow internal/workflow/actions
		internal/workflow/event internal/workflow/plan link pipeline runner/internal/failure internal/workflow/expr internal/workflow/jobspec
		internal/workflow/preview internal/lib/backoff internal/workflow/payload internal/forge/activity
		internal/workflow/obstacles internal/workflow/tokenuse internal/job/credential`,
	"runner/internal/reuse":     "archive link pipeline",
	"internal/remoteexec":       "",
	"internal/node/trigger":     "internal/settings fsm internal/lib/backoff",
	"internal/job/imagebuild":   "internal/job/registry internal/lib/textfile internal/lib/tlstrust pipeline",
	"internal/job/keptcheckout": "internal/lib/filetree",
	"internal/job/views": `archive fsm internal/job/buildcache/packstore internal/job/keptcheckout internal/lib/filetree
		internal/workflow/results/channel`,
	"internal/job/pullcache":  "internal/job/registry internal/lib/diskusage internal/lib/tlstrust",
	"internal/job/registry":   "internal/lib/tlstrust",
	"internal/imageshare":     "fsm internal/lib/backoff internal/lib/engineclient",
	"internal/job/checkpoint": "",
	"internal/job/coverage":   "fsm internal/job/reportformat internal/lib/textfile internal/lib/xmlfile",
	"internal/job/statustext": "fsm",
	"internal/job/detach":     "",
	"internal/job/script":     `internal/job/workflowcmd internal/lib/shellparse`,
	"internal/job/testlist":   "",
	"internal/job/testresult": "fsm",
	"checkout": `bundle checkout/internal/gitproto fsm internal/job/keptcheckout
		internal/lib/atomicfile internal/lib/diskusage
		internal/lib/gitconfig internal/lib/gitversion internal/lib/tlstrust internal/workflow/jobspec pipeline`,
	"bundle": "blob fsm internal/lib/gitversion",

	// Servers for the steps of a job
	"internal/job/loopback":               "",
	"internal/job/buildcache/cacheserver": "internal/job/buildcache internal/job/loopback",

	// Identity of jobs
	"internal/identity": `fsm internal/job/credential internal/job/grant internal/lib/backoff
		internal/job/failedstart internal/lib/errmark internal/lib/tlstrust internal/settings secret`,
	"internal/identity/tokenserver": `internal/job/credential internal/job/loopback`,
	"internal/job/credential":       ``,

	"internal/job/reportformat": "internal/lib/textfile internal/lib/xmlfile",

	// Reading logs
	"internal/job/workflowcmd": "",
	"internal/job/outline":     "internal/job/workflowcmd joblog joblog/ansi",
	"internal/job/addmask":     "joblog/mask",
	"internal/job/causetext":   "api internal/job/outline joblog/ansi",
	"internal/job/errorline":   "joblog/ansi",

	// Storage
	"internal/storage": `api archive blob bucket bundle cluster copies fsm internal/history internal/job/checkpoint
		internal/lib/atomicfile internal/lib/backoff internal/lib/diskusage internal/lib/errmark internal/lib/filehole
		internal/peer internal/lib/stateversion internal/storage/logindex internal/storage/replication joblog runner`,
	"internal/storage/replication": "blob fsm",
	"blob":                         "fsm internal/lib/atomicfile",
	"bucket":                       "fsm internal/backup/destination internal/lib/backoff",
	"mend":                         "fsm internal/storage/replication",
	"copies":                       "blob fsm internal/lib/atomicfile internal/lib/backoff internal/lib/filehole joblog",
	"joblog":                       "joblog/mask",
	"joblog/mask":                  "internal/job/workflowcmd",
	"joblog/ansi":                  "",
	"joblog/book":                  "internal/job/outline joblog joblog/ansi",
	"archive":                      "",

	// API and UI
	"api": `access archive blob bundle fsm inbox internal/forge/activity internal/forge/health internal/forge/repos internal/forge/webhooksig
		internal/history internal/history/testhistory internal/insights internal/job/errorline internal/job/grant internal/job/outline
		internal/job/coverage internal/job/script internal/job/testresult internal/job/workflowcmd internal/lib/backoff
		internal/lib/textfile internal/lib/tlstrust internal/origin internal/peer internal/settings internal/signin
		internal/storage/cacheindex internal/storage/logindex internal/storage/replication internal/workflow
		internal/workflow/event joblog joblog/ansi joblog/book pipeline internal/identity internal/job/buildcache
		internal/job/statustext internal/worker/tunnel`,
	"api/client": "api fsm inbox internal/lib/backoff",
	"access":     "fsm internal/lib/ratelimit",
	"web": `api fsm inbox internal/forge/health internal/job/grant internal/job/outline internal/job/statustext
		internal/settings joblog joblog/book pipeline snapshot`,
	"meter": "fsm internal/forge/health internal/settings",
	"trace": "fsm",

	"internal/storage/cacheindex": "fsm internal/peer",
	"internal/storage/logindex":   "fsm internal/peer",

	"internal/signin": "access fsm internal/forge internal/lib/tlstrust internal/origin internal/settings",

	// Small libraries
	"internal/lib/atomicfile":                    "",
	"internal/lib/backoff":                       "",
	"internal/job/cachekey":                      `pipeline`,
	"internal/lib/duration":                      "",
	"cmd/narwhal/internal/durationflag":          "",
	"internal/lib/clock":                         "internal/lib/atomicfile",
	"internal/lib/errmark":                       "",
	"internal/lib/lazyregexp":                    "",
	"internal/lib/shellparse":                    "",
	"internal/lib/ratelimit":                     "",
	"internal/lib/refname":                       "",
	"internal/lib/skipmarker":                    "",
	"internal/lib/stateversion":                  "",
	"internal/lib/gatewayseed":                   "",
	"internal/lib/textfile":                      "",
	"internal/lib/yamldoc":                       "",
	"internal/lib/tlstrust":                      "internal/lib/textfile",
	"internal/lib/xmlfile":                       "internal/lib/textfile",
	"cmd/narwhal/internal/dotenv":                "internal/lib/textfile",
	"internal/lib/display":                       "",
	"cmd/narwhal/internal/localrun/dockerconfig": "executor internal/job/registry",
	"internal/job/failedstart":                   "",
	"internal/job/dockerproxy":                   "internal/lib/backoff internal/lib/engineclient",
	"checkout/internal/gitproto":                 "",
	"internal/lib/cgroupmem":                     "",
	"internal/lib/engineclient":                  "internal/lib/tlstrust",
	"internal/lib/diskusage":                     `internal/lib/backoff`,
	"internal/lib/bootstraptoken":                "",
	"internal/lib/gitversion":                    "",
	"internal/lib/hostaddr":                      "",
}

// openPackages may be imported by any package.
var openPackages = []string{
	"internal/lib/clock", "internal/lib/refname", "internal/lib/skipmarker",
	"internal/lib/display", "internal/lib/duration", "internal/lib/lazyregexp", "internal/lib/stateversion",
	"internal/job/failedstart",
}

// topLevelDirs is closed: the released packages keep their import paths, and new packages go under internal/.
const topLevelDirs = `access agent api archive blob bucket bundle checkout cluster cmd copies docs e2e executor fsm heads
	inbox internal joblog junit link mend meter notice pipeline replica runner sched scripts secret snapshot supervise
	trace web`

// sources parses and visits every Go file of the module, including tests.
func sources(t *testing.T, visit func(dir, file string, f *ast.File, fset *token.FileSet)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "bin"):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		visit(filepath.ToSlash(filepath.Dir(path)), path, f, fset)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func isTest(file string) bool { return strings.HasSuffix(file, "_test.go") }

// isTestSupport reports whether a package exists only for tests, the demo or benchmarks. Such a package may import any
// other.
func isTestSupport(dir string) bool {
	return dir == "e2e" || strings.HasPrefix(dir, "internal/testing/")
}

func TestImports(t *testing.T) {
	used := make(map[string]map[string]bool)
	sources(t, func(dir, file string, f *ast.File, _ *token.FileSet) {
		if isTestSupport(dir) || isTest(file) {
			return
		}
		allowed, known := mayImport[dir]
		if !known {
			t.Errorf("%s: package %s is missing from mayImport in layout_test.go", file, dir)
			return
		}
		if used[dir] == nil {
			used[dir] = make(map[string]bool)
		}
		for _, imp := range f.Imports {
			path, ours := strings.CutPrefix(strings.Trim(imp.Path.Value, `"`), module)
			switch {
			case path == "testing" || ours && isTestSupport(path):
				t.Errorf("%s imports %s: the binary must not link test code", file, path)
			case ours && !slices.Contains(openPackages, path) && !slices.Contains(strings.Fields(allowed), path):
				t.Errorf("%s imports %s, but %s may import only: %s", file, path, dir, allowed)
			}
			used[dir][path] = true
		}
	})
	for dir, allowed := range mayImport {
		if used[dir] == nil {
			t.Errorf("mayImport lists package %s, which does not exist", dir)
		}
		for path := range strings.FieldsSeq(allowed) {
			if !used[dir][path] {
				t.Errorf("%s no longer imports %s; remove it from mayImport", dir, path)
			}
		}
	}
}

func TestNoNewTopLevelDirectories(t *testing.T) {
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		ignored := !e.IsDir() || strings.HasPrefix(e.Name(), ".") || e.Name() == "bin" || e.Name() == "dist"
		if !ignored && !slices.Contains(strings.Fields(topLevelDirs), e.Name()) {
			t.Errorf("%s is a new top-level directory; move it under internal/", e.Name())
		}
	}
}

// maxInternalEntries keeps internal/ short enough to show the areas of the design.
const maxInternalEntries = 20

func TestInternalIsGroupedByArea(t *testing.T) {
	entries, err := os.ReadDir("internal")
	if err != nil {
		t.Fatal(err)
	}
	if len(entries) > maxInternalEntries {
		t.Errorf("internal/ has %d entries, and at most %d are allowed; move the new package under its owner or its area",
			len(entries), maxInternalEntries)
	}
}

func TestPackageMapIsComplete(t *testing.T) {
	doc, err := os.ReadFile("docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, packageMap, _ := strings.Cut(string(doc), "\n## Package map\n")
	for dir := range mayImport {
		if !strings.Contains(packageMap, "`"+dir+"`") {
			t.Errorf("the package map in docs/architecture.md does not list %s", dir)
		}
	}
}
