package fsm

import (
	"iter"
)

// Deprecated: Use [Job.CountsAsPassed].
//
//go:fix inline
func (j *Job) Counts() bool { return j.CountsAsPassed() }

// Deprecated: Use [Attempt.PendingApprovals].
//
//go:fix inline
func (a *Attempt) Asks() []string { return a.PendingApprovals() }

// Deprecated: Use [ApproveCommand].
//
//go:fix inline
func Approval(job string, step string) string { return ApproveCommand(job, step) }

// Deprecated: Use [ShellQuote].
//
//go:fix inline
func ShellWord(text string) string { return ShellQuote(text) }

// Deprecated: Use [UpdateRefs].
//
//go:fix inline
type SeeHeads = UpdateRefs

// Deprecated: Use [RefUpdate].
//
//go:fix inline
type SeenHead = RefUpdate

// Deprecated: Use [RecordDelivery].
//
//go:fix inline
type SettleNotice = RecordDelivery

// Deprecated: Use [SetNotificationTarget].
//
//go:fix inline
type SetListener = SetNotificationTarget

// Deprecated: Use [RemoveNotificationTarget].
//
//go:fix inline
type RemoveListener = RemoveNotificationTarget

// Deprecated: Use [SetBlobHolders].
//
//go:fix inline
type RehomeBlob = SetBlobHolders

// Deprecated: Use [Commit.LacksMetadata].
//
//go:fix inline
func (c Commit) Untold() bool { return c.LacksMetadata() }

// Deprecated: Use [AuditEvent].
//
//go:fix inline
type Deed = AuditEvent

// Deprecated: Use [AuditAction].
//
//go:fix inline
type Did = AuditAction

// Deprecated: Use [State.AuditEvents].
//
//go:fix inline
func (s *State) Deeds(before uint64) iter.Seq[*AuditEvent] { return s.AuditEvents(before) }

// Deprecated: Use [AuditNodeDrained].
//
//go:fix inline
const DidDrain = AuditNodeDrained

// Deprecated: Use [AuditNodeResumed].
//
//go:fix inline
const DidResume = AuditNodeResumed

// Deprecated: Use [AuditNodeRemoved].
//
//go:fix inline
const DidRemoveNode = AuditNodeRemoved

// Deprecated: Use [AuditSecretSet].
//
//go:fix inline
const DidSetSecret = AuditSecretSet

// Deprecated: Use [AuditSecretRemoved].
//
//go:fix inline
const DidRemoveSecret = AuditSecretRemoved

// Deprecated: Use [AuditRegistrySet].
//
//go:fix inline
const DidSetRegistry = AuditRegistrySet

// Deprecated: Use [AuditRegistryRemoved].
//
//go:fix inline
const DidRemoveRegistry = AuditRegistryRemoved

// Deprecated: Use [AuditEpochRaised].
//
//go:fix inline
const DidRaiseEpoch = AuditEpochRaised

// Deprecated: Use [AuditScheduleFired].
//
//go:fix inline
const DidFireSchedule = AuditScheduleFired

// Deprecated: Use [AuditSchedulesDropped].
//
//go:fix inline
const DidDropSchedules = AuditSchedulesDropped

// Deprecated: Use [AuditJobApproved].
//
//go:fix inline
const DidApprove = AuditJobApproved

// Deprecated: Use [AuditJobRejected].
//
//go:fix inline
const DidReject = AuditJobRejected

// Deprecated: Use [AuditBuildCanceled].
//
//go:fix inline
const DidCancel = AuditBuildCanceled

// Deprecated: Use [AuditTokenCreated].
//
//go:fix inline
const DidAddToken = AuditTokenCreated

// Deprecated: Use [AuditTokenRevoked].
//
//go:fix inline
const DidRemoveToken = AuditTokenRevoked

// Deprecated: Use [AuditForgeSet].
//
//go:fix inline
const DidSetForge = AuditForgeSet

// Deprecated: Use [AuditForgeRemoved].
//
//go:fix inline
const DidRemoveForge = AuditForgeRemoved

// Deprecated: Use [AuditWebhookSet].
//
//go:fix inline
const DidSetWebhook = AuditWebhookSet

// Deprecated: Use [AuditWebhookRemoved].
//
//go:fix inline
const DidRemoveWebhook = AuditWebhookRemoved

// Deprecated: Use [AuditShellOpened].
//
//go:fix inline
const DidEnter = AuditShellOpened

// Deprecated: Use [AuditShellClosed].
//
//go:fix inline
const DidLeave = AuditShellClosed

// Deprecated: Use [ErrVersionTooNew].
var ErrHeldBack = ErrVersionTooNew

// Deprecated: Use [ErrTokenConflict].
var ErrTaken = ErrTokenConflict

// Deprecated: Use [APIToken].
//
//go:fix inline
type Grant = APIToken

// Deprecated: Use [AddAPIToken].
//
//go:fix inline
type AddGrant = AddAPIToken

// Deprecated: Use [RemoveAPIToken].
//
//go:fix inline
type RemoveGrant = RemoveAPIToken

// Deprecated: Use [State.APIToken].
//
//go:fix inline
func (s *State) Grant(digest []byte) (*APIToken, bool) { return s.APIToken(digest) }

// Deprecated: Use [State.APITokenByName].
//
//go:fix inline
func (s *State) GrantNamed(name string) (*APIToken, bool) { return s.APITokenByName(name) }

// Deprecated: Use [State.APITokens].
//
//go:fix inline
func (s *State) Grants() iter.Seq[*APIToken] { return s.APITokens() }

// Deprecated: Use [ValidScope].
//
//go:fix inline
func ScopeOf(text string) bool { return ValidScope(text) }

// Deprecated: Use [Role.Allows].
//
//go:fix inline
func (r Role) May(want Role) bool { return r.Allows(want) }

// Deprecated: Use [NotificationTarget].
//
//go:fix inline
type Listener = NotificationTarget

// Deprecated: Use [TargetKind].
//
//go:fix inline
type ListenerKind = TargetKind

// Deprecated: Use [ForgeTargetName].
//
//go:fix inline
func ForgeListener(address string) string { return ForgeTargetName(address) }

// Deprecated: Use [WebhookTargetName].
//
//go:fix inline
func WebhookListener(name string) string { return WebhookTargetName(name) }

// Deprecated: Use [DeliveryResult].
//
//go:fix inline
type Answer = DeliveryResult

// Deprecated: Use [DeliveryStatus].
//
//go:fix inline
type Fate = DeliveryStatus

// Deprecated: Use [Delivered].
//
//go:fix inline
const FateTaken = Delivered

// Deprecated: Use [DeliveryFailed].
//
//go:fix inline
const FateFailed = DeliveryFailed

// Deprecated: Use [Rejected].
//
//go:fix inline
const FateRefused = Rejected

// Deprecated: Use [Notification].
//
//go:fix inline
type Notice = Notification

// Deprecated: Use [Notification.StatusSlot].
//
//go:fix inline
func (n *Notification) Place() string { return n.StatusSlot() }

// Deprecated: Use [MaxBackoff].
//
//go:fix inline
const MaxRest = MaxBackoff

// Deprecated: Use [MaxRetryAfter].
//
//go:fix inline
const MaxSpare = MaxRetryAfter

// Deprecated: Use [State.NotificationTargets].
//
//go:fix inline
func (s *State) Listeners() iter.Seq[*NotificationTarget] { return s.NotificationTargets() }

// Deprecated: Use [State.NotificationTarget].
//
//go:fix inline
func (s *State) Listener(name string) (*NotificationTarget, bool) { return s.NotificationTarget(name) }

// Deprecated: Use [State.Notifications].
//
//go:fix inline
func (s *State) Notices(to string) iter.Seq[*Notification] { return s.Notifications(to) }

// Deprecated: Use [State.SameNotifications].
//
//go:fix inline
func (s *State) SameNotices(other *State) bool { return s.SameNotifications(other) }

// Deprecated: Use [Node.SameRegistration].
//
//go:fix inline
func (n *Node) SameOffer(o *Node) bool { return n.SameRegistration(o) }

// Deprecated: Use [State.Superseded].
//
//go:fix inline
func (s *State) Overtaken(repo string, branch string, sha string) bool {
	return s.Superseded(repo, branch, sha)
}

// Deprecated: Use [NewWithHistory].
//
//go:fix inline
func NewKeeping(builds int) *State { return NewWithHistory(builds) }

// Deprecated: Use [TestReport.CountsOnly].
//
//go:fix inline
func (r *TestReport) Counts(why string) *TestReport { return r.CountsOnly(why) }

// Deprecated: Use [TimelineKind].
//
//go:fix inline
type Turn = TimelineKind

// Deprecated: Use [TimelineEvent].
//
//go:fix inline
type Moment = TimelineEvent

// Deprecated: Use [TimelineAccepted].
//
//go:fix inline
const TurnAccepted = TimelineAccepted

// Deprecated: Use [TimelinePlanned].
//
//go:fix inline
const TurnPlanned = TimelinePlanned

// Deprecated: Use [TimelineQueued].
//
//go:fix inline
const TurnQueued = TimelineQueued

// Deprecated: Use [TimelineHeld].
//
//go:fix inline
const TurnHeld = TimelineHeld

// Deprecated: Use [TimelineApproved].
//
//go:fix inline
const TurnApproved = TimelineApproved

// Deprecated: Use [TimelineRejected].
//
//go:fix inline
const TurnRejected = TimelineRejected

// Deprecated: Use [TimelineAssigned].
//
//go:fix inline
const TurnAssigned = TimelineAssigned

// Deprecated: Use [TimelineStarted].
//
//go:fix inline
const TurnStarted = TimelineStarted

// Deprecated: Use [TimelineFinished].
//
//go:fix inline
const TurnFinished = TimelineFinished

// Deprecated: Use [TimelineLost].
//
//go:fix inline
const TurnLost = TimelineLost

// Deprecated: Use [TimelineReturned].
//
//go:fix inline
const TurnReturned = TimelineReturned

// Deprecated: Use [TimelineExpired].
//
//go:fix inline
const TurnExpired = TimelineExpired

// Deprecated: Use [TimelineRetried].
//
//go:fix inline
const TurnRetried = TimelineRetried

// Deprecated: Use [TimelineCanceled].
//
//go:fix inline
const TurnCanceled = TimelineCanceled

// Deprecated: Use [TimelineReplaced].
//
//go:fix inline
const TurnReplaced = TimelineReplaced

// Deprecated: Use [TimelineEnded].
//
//go:fix inline
const TurnEnded = TimelineEnded

// Deprecated: Use [TimelineMoved].
//
//go:fix inline
const TurnMoved = TimelineMoved

// Deprecated: Use [TimelineReused].
//
//go:fix inline
const TurnTaken = TimelineReused

// Deprecated: Use [TimelineNotifyRejected].
//
//go:fix inline
const TurnUntold = TimelineNotifyRejected

// Deprecated: Use [State.LastEntryEvents].
//
//go:fix inline
func (s *State) Turns() iter.Seq2[*Build, TimelineEvent] { return s.LastEntryEvents() }

// Deprecated: Use [MinStateVersion].
//
//go:fix inline
func Needs(c Command) uint { return MinStateVersion(c) }

// Deprecated: Use [RecordShellSession].
//
//go:fix inline
type NoteVisit = RecordShellSession

// Deprecated: Use [Attempt.AllowsShell].
//
//go:fix inline
func (a Attempt) Enterable() bool { return a.AllowsShell() }

// Deprecated: Use [State.ShellSessions].
//
//go:fix inline
func (s *State) Visits(b *Build) []*AuditEvent { return s.ShellSessions(b) }
