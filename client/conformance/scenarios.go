package conformance

import "time"

// Scenario is one test of a client.
type Scenario struct {
	// Level is from 1 to [Levels], or 0 in [Tables]. A client needs more features for each level.
	Level int
	Name  string
	// About says what must hold.
	About string
	// OneNode replaces the three nodes with one node that the client reaches at three addresses. That
	// needs much less processor time, but no node can fail or redirect.
	OneNode bool

	run           func(*trial)
	startsCluster bool // set if the scenario needs a cluster with other flags
}

// Levels is the number of levels.
const Levels = 3

// Scenarios returns all scenarios, ordered by level.
func Scenarios() []Scenario {
	return []Scenario{
		{Level: 1, Name: "hold", run: hold, About: "a lease is held for three TTLs, and a release is not a loss"},
		{Level: 1, Name: "refusals", run: refusals, About: "a refusal is reported as the right error and is not retried"},
		{Level: 1, Name: "revoke", run: revoke, About: "a revoked lease is lost, and the other leases stay held"},
		{Level: 1, Name: "cut-off", run: cutOff, About: "a client that reaches no node stops before its lease expires"},
		{Level: 1, Name: "slow-acquire", run: slowAcquire, About: "the TTL counts from before the acquire was sent"},
		{Level: 1, Name: "slow-renewal", run: slowRenewal, About: "the TTL counts from before the renewal was sent"},
		{Level: 1, Name: "paused-client", run: pausedClient, About: "after a pause beyond the TTL, the first check says lost"},
		{Level: 1, Name: "close", run: closeClient, About: "closing the client releases its leases"},
		{Level: 1, Name: "exit", run: exitWithoutClose, About: "a held lease does not keep a program from ending"},

		{Level: 2, Name: "leader-killed", run: holdThroughFailover((*cluster).kill), About: "a lease survives a crash of the leader"},
		{Level: 2, Name: "leader-paused", run: holdThroughFailover((*cluster).pause), About: "a lease survives a pause of the leader"},
		{Level: 2, Name: "lost-acquire-response", run: lostAcquireResponse, About: "an acquire is retried with the same request ID"},
		{Level: 2, Name: "restarted-client", run: restartedClient, About: "a request ID is not used again after a restart"},
		{Level: 2, Name: "lost-renewal-response", run: lostRenewalResponse, About: "a renewal without a response is not a loss"},
		{Level: 2, Name: "final-loss", run: finalLoss, About: "a lost lease stays lost, even if it could still be renewed"},
		{Level: 2, Name: "lost-release-response", run: lostReleaseResponse, About: "a release is retried"},
		{Level: 2, Name: "unconfirmed-release", run: unconfirmedRelease, About: "a lease is not held after a release without a response"},
		{Level: 2, Name: "hanging-renewal", run: hangingRenewal, About: "a renewal that hangs is repeated before the deadline"},
		{Level: 2, Name: "replayed-grant", run: replayedGrant, About: "the TTL of a replayed grant does not count from the retry"},
		{Level: 2, Name: "no-server", run: noServer, About: "an acquire that reaches no server fails with Unavailable"},
		{Level: 2, Name: "give-up", run: giveUp, About: "an acquire that has returned sends nothing more"},
		{Level: 2, Name: "false-grant", run: falseGrant, About: "a 200 that does not fit the acquire is not believed"},
		{Level: 2, Name: "false-renewal", run: falseRenewal, About: "a 200 that does not fit the renewal is not believed"},

		{Level: 3, Name: "waiters", run: waiters, About: "waiters are granted the lease in order"},
		{Level: 3, Name: "wait-timeout", run: waitTimeout, About: "a wait that runs out fails with NotAcquired"},
		{Level: 3, Name: "wait-beyond-ttl", run: waitBeyondTTL, About: "a wait that is longer than the TTL yields a usable lease"},
		{Level: 3, Name: "stale-waited-grant", run: staleWaitedGrant, About: "a waited grant is renewed before it is trusted"},
		{Level: 3, Name: "waiter-leader-killed", run: waitThroughFailover((*cluster).kill), About: "a waiter keeps its position when the leader crashes"},
		{Level: 3, Name: "waiter-leader-paused", run: waitThroughFailover((*cluster).pause), About: "a waiter keeps its position when the leader is paused"},
		{Level: 3, Name: "long-wait", run: longWait, About: "a wait beyond the limit of one request keeps its position"},
		{Level: 3, Name: "cancel", run: cancelWait, About: "a cancelled wait leaves the queue"},
		{Level: 3, Name: "cancel-race", run: cancelRace, About: "a grant that races with a cancellation is released"},
		{Level: 3, Name: "unconfirmed-grant", run: unconfirmedGrant, About: "a grant that cannot be confirmed is reported as unknown"},
		{Level: 3, Name: "orphaned-grant", run: orphanedGrant, About: "the grant of a failed acquire does not block its own client"},
		{Level: 3, Name: "close-while-waiting", run: closeWhileWaiting, About: "closing the client ends its waits and watches"},
		{Level: 3, Name: "elect", run: elect, About: "a leader's work ends before its lease is released"},
		{Level: 3, Name: "observe", run: observe, About: "an observer sees each holder and its value"},
		{Level: 3, Name: "set-value", run: setValue, About: "a delayed request does not bring an old value back"},
		{Level: 3, Name: "watch", run: watch, About: "each event arrives once and in order, despite faults"},
		{Level: 3, Name: "blocked", run: blocked, About: "the state is true after the program has blocked its event loop"},
		{Level: 3, Name: "known-end", run: knownEnd, About: "a lease is lost once a refusal, a read or an event shows its end"},
		{Level: 3, Name: "restore", run: restore, About: "a lease is lost once its client uses a restored cluster"},
		{Level: 3, Name: "slots", run: slots, About: "a slot is checked, renewed and released by its own name"},
		{Level: 3, Name: "first-request", run: firstRequest, About: "a client starts with one request on one connection"},
		{Level: 3, Name: "acquire-leader-paused", run: acquireAtPausedLeader, About: "an acquire leaves a paused leader soon, with few requests"},
		{Level: 3, Name: "dead-connections", run: deadConnections, About: "a lease survives idle connections that have gone silent"},
		{Level: 3, Name: "waiter-behind-balancer", run: waitBehindBalancer, About: "a waiter behind a load balancer keeps its position when the leader is paused"},
		{Level: 3, Name: "waiter-dead-connection", run: waitOnDeadConnection, About: "a waiter learns of its grant although its connection has gone silent"},
		{Level: 3, Name: "overloaded", run: overloadedLeader, About: "an overloaded leader gets the retry, after the stated pause"},
		{Level: 3, Name: "other-cluster", run: otherCluster, About: "a node of another cluster among the servers is ignored"},
		{Level: 3, Name: "tls-and-keys", run: tlsAndKeys, startsCluster: true, About: "TLS and keys work through a follower, and mistakes are named"},
	}
}

// job is the lease that most scenarios use.
const job = "jobs/nightly"

const (
	// shortTTL is for a grant that must be renewed, or must expire, during the scenario. It leaves
	// a correct client more than 2 s to spare on a busy machine.
	shortTTL = 4 * time.Second
	// longTTL is for a grant that must not expire during the scenario.
	longTTL = 10 * time.Minute
	// longWaitTime is a wait that does not run out during the scenario.
	longWaitTime = 5 * time.Minute
)

// These rules end the explanations of several failures.
const (
	ruleRenew         = "Renew a lease every third of its TTL."
	ruleCountFromSend = "Count the TTL from the time before the request was sent, not from the response: the server's timer may start at any moment between the two."
	ruleLossIsFinal   = "A loss is final, because the program has already stopped its work."
	ruleEndFirst      = "Stop counting a lease as held before you send its release, because another client may get it at any moment afterwards."
	ruleFitsRequest   = "Believe a 200 only if its body has the name, holder and token that fit the request, because proxies and other services respond with 200 too."
)
