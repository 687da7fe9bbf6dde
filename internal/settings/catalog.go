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

	DefaultImage  = "default-image"
	DefaultCPU    = "default-cpu"
	DefaultMemory = "default-memory"
	CABundle      = "ca-bundle"
	QueueLimit    = fsm.QueueLimitSetting
	ProtectedRefs = fsm.ProtectedRefsSetting
	Capabilities  = fsm.CapabilitiesSetting

	AllowTriggers = fsm.AllowTriggersSetting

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

// Catalog returns the definitions of all settings except variables, in the order in which they are shown.
func Catalog() []Definition {
	return slices.Concat(intakeSettings(), jobSettings(), backupSettings(), repoSettings())
}

func intakeSettings() []Definition {
	return []Definition{
		{
			Name: WebhookSecret, Kind: KindText, Scope: Anywhere, Secret: true, Flag: true, check: checkWebhookSecret,
			Summary: "Secret that incoming webhooks are signed with",
		},
		{
			Name: GitHubHosts, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "github.com", check: checkHosts,
			Summary: "Hosts whose repositories GitHub webhooks may refer to",
		},
		{
			Name: GitLabHosts, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "gitlab.com", check: checkHosts,
			Summary: "Hosts whose repositories GitLab webhooks may refer to",
		},
		{
			Name: GiteaHosts, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "codeberg.org,gitea.com",
			Summary: "Hosts whose repositories Gitea and Forgejo webhooks may refer to", check: checkHosts,
		},
		{
			Name: Protocols, Kind: KindList, Scope: ClusterOnly, Flag: true, Default: "https,ssh", check: checkProtocols,
			Summary: "Protocols allowed for fetching repositories: https, ssh, http, git or file",
		},
		{
			Name: BuildForks, Kind: KindChoice, Scope: Anywhere, Flag: true, Default: "false", Restricted: true,
			Choices: []string{"false", fsm.ApproveForks, "true"},
			Summary: "Build pull requests from forks; with approve, each commit waits for a developer's approval",
		},
		{
			Name: PublicRead, Kind: KindBool, Scope: Anywhere, Flag: true, Default: "false", Restricted: true,
			Summary: "Let anyone read builds and logs without a token",
		},
	}
}

func jobSettings() []Definition {
	return []Definition{
		{
			Name: DefaultImage, Kind: KindText, Scope: Anywhere, Flag: true, Default: "ubuntu", check: pipeline.CheckImage,
			Summary: "Image for jobs that do not specify one",
		},
		{
			Name: DefaultCPU, Kind: KindText, Scope: Anywhere, Default: "1", check: checkCPU,
			Summary: "CPUs to reserve for jobs that set no CPU limit",
		},
		{
			Name: DefaultMemory, Kind: KindText, Scope: Anywhere, Default: "1Gi", check: checkMemory,
			Summary: "Memory for jobs that do not request any",
		},
		{
			Name: CABundle, Kind: KindFile, Scope: Anywhere, Restricted: true, normalize: normalizeCertificates,
			Summary: "PEM certificates that jobs and git trust in addition to their own",
		},
		{
			Name: ProtectedRefs, Kind: KindList, Scope: Anywhere, normalize: normalizeProtectedRefs,
			Summary: "Branches and tags that only trusted people can push; without it, the default branch",
		},
		{
			Name: Capabilities, Kind: KindList, Scope: Anywhere, Restricted: true,
			normalize: func(value string) (string, error) { return fsm.ParseGrants(splitList(value)) },
			Summary:   "Capabilities that jobs may use on nodes that allow them, such as image-build or docker:protected",
		},
		{
			Name: AllowTriggers, Kind: KindList, Scope: Anywhere, check: checkTriggerSources,
			Summary: "Repositories whose jobs may start builds of this one: names, OWNER/* or *",
		},
		{
			Name: QueueLimit, Kind: KindNumber, Scope: Anywhere, Default: strconv.Itoa(fsm.DefaultQueueLimit), Restricted: true,
			Summary: "Maximum number of unfinished builds of a repository",
		},
		{
			Name: KeepBuilds, Kind: KindNumber, Scope: Anywhere, Default: "100000", Restricted: true,
			Summary: "Number of finished builds to keep for each repository",
		},
		{
			Name: KeepBuildsFor, Kind: KindDuration, Scope: Anywhere, Restricted: true, // no default, so that upgrades delete nothing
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
			Summary: "Passphrase that encrypts scheduled backups; keep a copy outside the cluster",
		},
		{
			Name: BackupEvery, Kind: KindDuration, Scope: ClusterOnly, check: checkBackupInterval,
			Summary: "How often the leader saves a backup to --backup-dir, or else to the bucket",
		},
		{
			Name: BackupKeep, Kind: KindNumber, Scope: ClusterOnly, Default: "7",
			Summary: "Number of scheduled backups to keep",
		},
		{
			Name: BackupWithFiles, Kind: KindBool, Scope: ClusterOnly, Default: "false",
			Summary: "Include logs, artifacts and pushed source in scheduled backups",
		},
		{
			Name: BackupAcceptLost, Kind: KindNumber, Scope: ClusterOnly,
			Summary: "Number of archived builds that a scheduled backup may lack because no node has them",
		},
	}
}

func repoSettings() []Definition {
	return []Definition{
		{Name: Enabled, Kind: KindBool, Scope: RepoOnly, Default: "true", Summary: "Start new builds"},
		{
			Name: DefaultBranch, Kind: KindText, Scope: RepoOnly, check: checkBranch,
			Summary: "Default branch, if it is not the one that the remote names",
		},
		{
			Name: PipelinePath, Kind: KindText, Scope: RepoOnly, Default: "narwhal.yml", check: checkPipelinePath,
			Summary: "Path of the pipeline file, or of a directory of pipelines, in the repository",
		},
		{
			Name: AllowInclude, Kind: KindList, Scope: RepoOnly, check: checkRepoPatterns,
			Summary: "Repositories whose pipelines may include this one's YAML files: names, OWNER/* or *",
		},
		{
			Name: AllowIncludeForks, Kind: KindBool, Scope: RepoOnly, Default: "false",
			Summary: "Extend allow-include to pull requests from forks, whose authors can then read the files",
		},
		{
			Name: Poll, Kind: KindDuration, Scope: RepoOnly, check: checkPoll,
			Summary: "How often to check the remote for new commits, if it sends no webhooks",
		},
		{
			Name: CloneCredentials, Kind: KindText, Scope: RepoOnly, Secret: true, check: checkCredentials,
			Summary: "USER:TOKEN for cloning over HTTPS",
		},
		{
			Name: DeployKey, Kind: KindFile, Scope: RepoOnly, Secret: true, check: checkDeployKey,
			Summary: "Private key for cloning over SSH",
		},
		{
			Name: SSHHostKeys, Kind: KindFile, Scope: RepoOnly, check: checkHostKeys,
			Summary: "Host keys of the SSH server, as lines of a known_hosts file",
		},
	}
}
