// Package settings defines the replicated settings of the cluster and of repositories: their names, types and
// defaults. Package fsm stores their values as text.
//
// Invariant: a stored value has passed Definition.Parse, so readers need not handle malformed values. While a setting
// is unset, the node's flag applies if there is one, and otherwise the default.
//
// Start reading at the catalog (catalog.go).
package settings

import (
	"slices"
	"strconv"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

// The names of the settings. A setting that overrides a flag has the flag's name.
const (
	WebhookSecret = "webhook-secret"
	GitHubHosts   = "github-host"
	GitLabHosts   = "gitlab-host"
	GiteaHosts    = "gitea-host"
	Protocols     = "allow-protocol"
	BuildForks    = fsm.BuildForksSetting
	PublicRead    = "public-read"
	Comments      = "pull-request-comments"
	CommentLogs   = "pull-request-logs"

	DefaultImage  = "default-image"
	DefaultCPU    = "default-cpu"
	DefaultMemory = "default-memory"
	BuildCache    = buildcache.Setting
	DetectReports = "detect-reports"
	CABundle      = "ca-bundle"
	QueueLimit    = fsm.QueueLimitSetting
	ProtectedRefs = fsm.ProtectedRefsSetting
	Capabilities  = fsm.CapabilitiesSetting

	TokenPermissions = "token-permissions"
	// WorkflowPermissions is the level that the job of a workflow asks for if it has no permissions.
	WorkflowPermissions = "workflow-permissions"

	AllowTriggers = fsm.AllowTriggersSetting

	Workflows     = "workflows"
	SkipWorkflows = "skip-workflows"
	RunsOn        = "runs-on"

	firstRunNumber = "first-run-number"

	KeepBuilds    = "keep-builds"
	KeepBuildsFor = "keep-builds-for"

	BackupEvery      = "backup-every"
	BackupPassphrase = "backup-passphrase"
	BackupKeep       = "backup-keep"
	BackupWithFiles  = "backup-with-files"
	BackupAcceptLost = "backup-accept-lost-builds"

	Enabled          = "enabled"
	DefaultBranch    = "default-branch"
	PipelinePath     = "pipeline-path"
	Poll             = "poll"
	CloneCredentials = "clone-credentials"
	DeployKey        = "deploy-key"
	SSHHostKeys      = "ssh-host-keys"

	AllowInclude      = "allow-include"
	AllowIncludeForks = "allow-include-forks"

	// VariablePrefix starts the name of a setting that defines an environment variable for jobs, as in "var.GOPROXY".
	VariablePrefix = "var."
)

// The sections of the settings pages.
const (
	forgeSection  = "Forges"
	accessSection = "Access"
	jobSection    = "Job defaults"
	limitSection  = "Limits"
	backupSection = "Scheduled backups"
)

// Catalog returns the definitions of all settings except variables, in the order in which they are shown.
func Catalog() []Definition {
	return slices.Concat(intakeSettings(), jobSettings(), actionSettings(), identitySettings(), backupSettings(), repoSettings())
}

func intakeSettings() []Definition {
	return []Definition{
		{
			Name: WebhookSecret, Kind: KindText, Scope: Anywhere, Secret: true, Flag: true, check: checkWebhookSecret,
			Label: "Webhook secret", Section: forgeSection,
			Summary: "Secret that incoming webhooks are signed with",
		},
		{
			Name: GitHubHosts, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "github.com", check: checkHosts,
			Label: "GitHub hosts", Section: forgeSection, Example: "github.example.com",
			Summary: "Hosts whose repositories GitHub webhooks may refer to",
		},
		{
			Name: GitLabHosts, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "gitlab.com", check: checkHosts,
			Label: "GitLab hosts", Section: forgeSection, Example: "gitlab.example.com",
			Summary: "Hosts whose repositories GitLab webhooks may refer to",
		},
		{
			Name: GiteaHosts, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "codeberg.org,gitea.com",
			Label: "Gitea and Forgejo hosts", Section: forgeSection, Example: "git.example.com:3000",
			Summary: "Hosts whose repositories Gitea and Forgejo webhooks may refer to", check: checkHosts,
		},
		{
			Name: Protocols, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "https,ssh", check: checkProtocols,
			Label: "Clone protocols", Section: forgeSection, Options: protocolOptions,
			Summary: "Protocols allowed for fetching repositories: https, ssh, http, git or file",
		},
		{
			Name: Comments, Kind: KindBool, Scope: Anywhere, Default: "false",
			Label: "Comment on pull requests", Section: forgeSection,
			Summary: "List the failed jobs and tests in one comment on each pull request",
		},
		{
			Name: CommentLogs, Kind: KindBool, Scope: Anywhere, Default: "false", Restricted: true,
			Label: "Quote private logs in the comment", Section: forgeSection,
			Summary: "Show the cause of a failure to everyone who can read the pull request, even if the logs are not public",
		},
		{
			Name: BuildForks, Kind: KindChoice, Scope: Anywhere, Flag: true, Default: "false", Restricted: true,
			Label: "Pull requests from forks", Section: accessSection,
			Options: []Option{{"false", "Do not build"}, {fsm.ApproveForks, "Build after approval"}, {"true", "Build"}},
			Summary: "Build pull requests from forks; with approve, each commit waits for a developer's approval",
		},
		{
			Name: grant.BotsSetting, Kind: KindList, Scope: Anywhere, Default: grant.Dependabot, Restricted: true,
			Label: "Bots", Section: accessSection, Example: "renovate[bot]=NPM_TOKEN", check: checkBots,
			Summary: "Accounts whose builds get no secrets, as LOGIN; each LOGIN=SECRET allows one",
		},
		{
			Name: PublicRead, Kind: KindBool, Scope: Anywhere, Flag: true, Default: "false", Restricted: true,
			Label: "Public builds and logs", Section: accessSection,
			Summary: "Let anyone read builds and logs without a token",
		},
	}
}

func jobSettings() []Definition {
	return []Definition{
		{
			Name: Workflows, Kind: KindBool, Scope: Anywhere, Default: "false",
			Label: "GitHub Actions workflows", Section: jobSection,
			Summary: "Run the workflows in .github/workflows, .forgejo/workflows or .gitea/workflows",
		},
		{
			Name: SkipWorkflows, Kind: KindList, Scope: Anywhere, Default: noEntries, None: noEntries,
			Label: "Skipped workflows", Section: jobSection, Example: "codeql.yml", check: listOf(checkWorkflowPattern),
			Summary: "File names of workflows that no event starts; * matches any text",
		},
		{
			Name: firstRunNumber, Kind: KindList, Scope: Anywhere, Default: "1",
			check: func(value string) error { _, err := jobspec.ParseFirstNumbers(value); return err },
			Label: "First run number", Section: jobSection, Example: "release.yml=120",
			Summary: "The lowest run_number of new runs: NUMBER for all workflows, or FILE=NUMBER",
		},
		{
			Name: RunsOn, Kind: KindFile, Scope: Anywhere,
			check: func(value string) error { _, err := runson.Parse(value); return err },
			Label: "Runners of workflows", Section: jobSection, Example: "ubuntu-* image=debian:13 memory=8Gi",
			Summary: "Rules that map the labels of a workflow's runs-on to an image, resources and node labels, and say what is not run here",
		},
		{
			Name: DefaultImage, Kind: KindText, Scope: Anywhere, Flag: true, Default: "ubuntu", check: pipeline.CheckImage,
			Label: "Default image", Section: jobSection, Example: "debian:13",
			Summary: "Image for jobs that do not specify one",
		},
		{
			Name: DefaultCPU, Kind: KindText, Scope: Anywhere, Default: "1", check: checkCPU,
			Label: "Default CPU", Section: jobSection, Units: cpuUnits,
			Summary: "CPUs to reserve for jobs that set no CPU limit",
		},
		{
			Name: DefaultMemory, Kind: KindText, Scope: Anywhere, Default: "1Gi", check: checkMemory,
			Label: "Default memory", Section: jobSection, Units: memoryUnits,
			Summary: "Memory for jobs that do not request any",
		},
		{
			Name: BuildCache, Kind: KindList, Scope: Anywhere, Default: buildcache.None, None: buildcache.None,
			Label: "Build cache", Section: jobSection, Options: buildCacheOptions, check: checkBuildCache,
			Summary: "Tools that use the cluster as their remote cache, in workflows and in jobs without build_cache",
		},
		{
			Name: DetectReports, Kind: KindBool, Scope: Anywhere, Default: "true",
			Label: "Detect tests and coverage", Section: jobSection,
			Summary: "Find the test and coverage reports that a job writes, or else the tests in its output",
		},
		{
			Name: CABundle, Kind: KindFile, Scope: Anywhere, Restricted: true, normalize: normalizeCertificates,
			Label: "Trusted certificates", Section: jobSection, Example: "-----BEGIN CERTIFICATE-----",
			Summary: "PEM certificates that jobs and git trust in addition to their own",
		},
		{
			Name: ProtectedRefs, Kind: KindList, Scope: Anywhere, normalize: normalizeProtectedRefs,
			Label: "Protected branches and tags", Section: accessSection, Example: "release/*",
			Summary: "Branches and tags that only trusted people can push; without it, the default branch",
		},
		{
			Name: Capabilities, Kind: KindList, Scope: Anywhere, Restricted: true,
			Label: "Host access", Section: accessSection,
			Options: capabilityOptions, Limits: capabilityLimits, None: "none",
			normalize: func(value string) (string, error) { return fsm.ParseGrants(splitList(value)) },
			Summary:   "Capabilities that jobs may use on nodes that allow them, such as engine or docker:protected",
		},
		{
			Name: TokenPermissions, Kind: KindList, Scope: Anywhere, Restricted: true,
			Default: credential.DefaultCeiling, None: credential.NoToken,
			Label: "Permissions of GITHUB_TOKEN", Section: accessSection, Example: "contents=write:protected",
			check:   func(value string) error { return credential.Ceiling(value).Check() },
			Summary: "The most that a job's token from a GitHub App may do: none, or entries as [SCOPE=]read|write[:protected]",
		},
		{
			Name: WorkflowPermissions, Kind: KindChoice, Scope: Anywhere, Default: "read", Restricted: true,
			Label: "GITHUB_TOKEN of workflows without permissions", Section: accessSection,
			Options: []Option{{"read", "Read contents"}, {"write", "Read and write"}},
			Summary: "What the token of a workflow's job without permissions may do, within token-permissions",
		},
		{
			Name: AllowTriggers, Kind: KindList, Scope: Anywhere, check: checkTriggerSources,
			Label: "Triggers from other repositories", Section: accessSection, Example: "acme/*",
			Summary: "Repositories whose jobs may start builds of this one: names, OWNER/* or *",
		},
		{
			Name: QueueLimit, Kind: KindNumber, Scope: Anywhere, Default: strconv.Itoa(fsm.DefaultQueueLimit), Restricted: true,
			Label: "Queue limit", Section: limitSection, Units: countOf("builds"),
			Summary: "Maximum number of unfinished builds of a repository",
		},
		{
			Name: failedstart.WaitSetting, Kind: KindDuration, Scope: Anywhere, Default: failedstart.DefaultWait,
			Label: "Wait during an outage", Section: limitSection, Units: durationUnits, Restricted: true,
			Summary: "How long a job waits for a git server, forge, registry or Vault that is down",
		},
		{
			Name: KeepBuilds, Kind: KindNumber, Scope: Anywhere, Default: "100000", Restricted: true,
			Label: "Builds to keep", Section: limitSection, Units: countOf("builds"),
			Summary: "Number of finished builds to keep for each repository",
		},
		{
			Name: KeepBuildsFor, Kind: KindDuration, Scope: Anywhere, Restricted: true, // no default, so that upgrades delete nothing
			Label: "Time to keep builds", Section: limitSection, Units: durationUnits, Example: "90d",
			Summary: "How long to keep a finished build; without it, only keep-builds applies",
		},
	}
}

// backupSettings has no setting for the destination. With one, an admin token could make a node write the cluster's
// keys to a directory that a job can read.
func backupSettings() []Definition {
	return []Definition{
		{
			Name: BackupPassphrase, Kind: KindText, Scope: ClusterOnly, Secret: true, check: checkBackupPassphrase,
			Label: "Backup passphrase", Section: backupSection,
			Summary: "Passphrase that encrypts scheduled backups; keep a copy outside the cluster",
		},
		{
			Name: BackupEvery, Kind: KindDuration, Scope: ClusterOnly, check: checkBackupInterval,
			Label: "Backup interval", Section: backupSection, Units: durationUnits, Example: "24h",
			Summary: "How often the leader saves a backup to --backup-dir, or else to the bucket",
		},
		{
			Name: BackupKeep, Kind: KindNumber, Scope: ClusterOnly, Default: "7",
			Label: "Backups to keep", Section: backupSection, Units: countOf("backups"),
			Summary: "Number of scheduled backups to keep",
		},
		{
			Name: BackupWithFiles, Kind: KindBool, Scope: ClusterOnly, Default: "false",
			Label: "Files in backups", Section: backupSection,
			Summary: "Include logs, artifacts and pushed source in scheduled backups",
		},
		{
			Name: BackupAcceptLost, Kind: KindNumber, Scope: ClusterOnly,
			Label: "Lost builds to accept", Section: backupSection, Units: countOf("builds"),
			Summary: "Number of archived builds that a scheduled backup may lack because no node has them",
		},
	}
}

func repoSettings() []Definition {
	return []Definition{
		{
			Name: Enabled, Kind: KindBool, Scope: RepoOnly, Default: "true",
			Label:   "New builds",
			Summary: "Start new builds",
		},
		{
			Name: DefaultBranch, Kind: KindText, Scope: RepoOnly, check: checkBranch,
			Label: "Default branch", Example: "main",
			Summary: "Default branch, if it is not the one that the remote names",
		},
		{
			Name: PipelinePath, Kind: KindText, Scope: RepoOnly, Default: "narwhal.yml", check: checkPipelinePath,
			Label: "Pipeline file", Example: "ci/narwhal.yml",
			Summary: "Path of the pipeline file, or of a directory of pipelines, in the repository",
		},
		{
			Name: AllowInclude, Kind: KindList, Scope: RepoOnly, check: checkRepoPatterns,
			Label: "Includes by other repositories", Example: "acme/*",
			Summary: "Repositories whose pipelines may include this one's YAML files, or use its actions: names, OWNER/* or *",
		},
		{
			Name: AllowIncludeForks, Kind: KindBool, Scope: RepoOnly, Default: "false",
			Label:   "Includes by forks",
			Summary: "Extend allow-include to pull requests from forks, whose authors can then read the files",
		},
		{
			Name: Poll, Kind: KindDuration, Scope: RepoOnly, check: checkPoll,
			Label: "Polling interval", Units: durationUnits, Example: "1m",
			Summary: "How often to check the remote for new commits, if it sends no webhooks",
		},
		{
			Name: CloneCredentials, Kind: KindText, Scope: RepoOnly, Secret: true, check: checkCredentials,
			Label: "Clone credentials", Example: "USER:TOKEN",
			Summary: "USER:TOKEN for cloning over HTTPS",
		},
		{
			Name: DeployKey, Kind: KindFile, Scope: RepoOnly, Secret: true, check: checkDeployKey,
			Label:   "Deploy key",
			Summary: "Private key for cloning over SSH",
		},
		{
			Name: SSHHostKeys, Kind: KindFile, Scope: RepoOnly, check: checkHostKeys,
			Label:   "SSH host keys",
			Summary: "Host keys of the SSH server, as lines of a known_hosts file",
		},
	}
}
