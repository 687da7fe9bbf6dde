// Package agent receives webhooks from forges and turns them into builds. It also publishes build events to
// RabbitMQ. It does not own the replicated state; it changes it through a Proposer.
//
// A webhook takes this path:
//
//	any node:  api route POST /hooks/{forge} or /commit
//	           Hooks.serve             webhook.go  authenticate, store in the inbox, respond
//	           Hooks.process           enqueue.go  parse and validate
//	           LeaderQueue.submit      leader.go   send a LeaderRequest with the LeaderClient
//	leader:    LeaderHandler.handle    leader.go   check the clone URL
//	           LogQueue.propose        queue.go    propose fsm.AddBuild to Raft
//
// With RabbitMQ, FallbackQueue (fallback.go) sends the commit through the Publisher instead, and the leader's
// Consumer proposes it. LeaderQueue is then used only to check clone URLs, for forced replays and if the broker is
// unavailable. If the leader does not consume a node's queue, that node's Relay (relay.go) sends it the messages.
//
// Invariants:
//
//   - Before a request is authenticated, only its repository name is parsed.
//   - The response is "accepted" only after the commit is durable: stored by a majority of
//     the voters, or routed and confirmed by RabbitMQ.
//   - An authenticated delivery is stored in the inbox before it is enqueued. Hooks.Run
//     enqueues the deliveries that a crash interrupted.
//   - A RabbitMQ message is acknowledged only after its commit is in the Raft log. After a
//     crash it is redelivered, and fsm.Commit.Key prevents a second build. A redelivered
//     deletion has no effect if the branch has been pushed again.
//   - Commits enter the Raft log in queue order.
//   - One repository's secret is not valid for another, and a request cannot name
//     another repository's clone URL (request.go).
//
// Start reading at Hooks.serve (webhook.go).
package agent
