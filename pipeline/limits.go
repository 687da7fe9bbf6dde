package pipeline

import (
	"time"

	"github.com/codepr/narwhal/internal/lib/yamldoc"
)

// MaxSize is the maximum size of a pipeline file in bytes.
const MaxSize = yamldoc.MaxSize

// MaxScript is the maximum total size of a step's commands in bytes. The shell receives them as one argument, and
// Linux limits the size of an argument.
const MaxScript = 127 << 10

const (
	maxJobs  = 256
	maxSteps = 1000 // in the whole file

	maxMatrixKeys   = 16
	maxMatrixValues = 4096 // combinations before exclude
	maxMatrixItems  = 1024 // entries in each of include and exclude
	// maxPlanNodes limits the number of YAML nodes after expanding matrices and top-level defaults.
	maxPlanNodes = 4 * maxNodes
	maxRefDepth  = 50 // nesting of variables that refer to variables
	// maxGlobWork limits the work of matching globs against changed paths, counted as glob length times path length.
	// Beyond the limit, a filter counts as matched.
	maxGlobWork = 100_000_000

	maxPipelines    = 50  // files in a directory of pipelines
	maxIncludes     = 100 // in all files
	maxIncludeDepth = 10
	maxIncludeRepos = 10 // pairs of a repository and a ref
	maxIncludePath  = 255
	maxExtendsDepth = 10
	maxParents      = 20 // entries of one "extends"

	maxInputs      = 50
	maxInputValue  = 4 << 10
	maxDescription = 500
	maxSchedules   = 20
	maxServices    = 16
	maxCaches      = 16
	maxPaths       = 100 // paths of a cache or of artifacts; globs in a when
	maxPathLen     = 1024
	maxSecrets     = 100
	maxGroupName   = 200
	maxGroupLimit  = 1000
	maxCacheKey    = 500
	maxRetries     = 10
	maxExitCodes   = 100

	// These limits apply after expanding aliases, so that neither a few anchors nor defaults that are copied into
	// every job can produce a huge document.
	maxNodes    = yamldoc.MaxNodes
	maxExpanded = yamldoc.MaxExpanded // bytes of text

	maxErrors = 50
	// maxFound limits the work spent on a file that is full of errors. It exceeds maxErrors because errors are not
	// found in file order.
	maxFound = 1000

	maxJobName = 63
	// maxSuggested limits how many names are searched for a "did you mean" suggestion.
	maxSuggested = 200

	maxNameLen  = 100
	maxImageLen = 512
	maxPackage  = 128
	maxEnvValue = 64 << 10

	defaultTimeout = time.Hour
	maxTimeout     = 7 * 24 * time.Hour
	maxBackoff     = 24 * time.Hour
	maxExpire      = 10 * 366 * 24 * time.Hour
	defaultReady   = 30 * time.Second
	maxReady       = time.Hour

	defaultCPU = 1000 // milli-CPU
	minCPU     = 10   // the smallest CPU limit that a container can have
	maxCPU     = 1024 * 1000

	defaultMemory = 1 << 30
	minMemory     = 6 << 20 // the smallest memory limit that Docker accepts
	maxBytes      = 1 << 50 // memory and disk

	maxPriority   = 100
	maxCloneDepth = 1_000_000
)
