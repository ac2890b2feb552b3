// Package leaseserver checks exercise 3, a lease server on hashicorp/raft. It runs three copies of
// the student's program and observes them from outside:
//
//	experiments ── HTTP ──▶ n1, n2, n3 ◀── Raft ──▶ network (delays chosen messages)
//
// A stage consists of experiments, each on a cluster of its own. All but the last stage are
// directed: the election timeout is so long that the check decides who leads, and the network holds
// back exactly the messages that expose one mistake. The last stage (chaos.go) is random.
//
// Start with an experiment in grant.go, and then read trial.go, which runs it.
package leaseserver

import (
	"time"

	"leasehold/grading/exercise"
	"leasehold/torture/history"
)

// The numbers of the rules.
const (
	ruleAPI = iota + 1
	ruleOneHolder
	ruleCurrentToken
	ruleTokens
	ruleRedirect
	ruleDurable
	ruleNeverEarly
	ruleExpires
	ruleDeterministic
	ruleFailover
	ruleUnknown
	ruleReads
)

// ruleOf returns the rule that decides the response to a kind of request.
func ruleOf(kind history.Kind) int {
	switch kind {
	case history.Acquire:
		return ruleOneHolder
	case history.Get:
		return ruleReads
	}
	return ruleCurrentToken
}

// manyRequests is the time limit of the stages in which a slow solution needs minutes.
const manyRequests = 10 * time.Minute

// Exercise is exercise 3.
var Exercise = exercise.Exercise{
	Number: 3,
	Name:   "3-lease-server",
	Title:  "A lease server on hashicorp/raft",
	Rules: []string{
		"A node keeps running, and a leader that can reach a majority responds as the API describes.",
		"An acquire succeeds if the lease is free, and is refused if the lease is held.",
		"A renew or a release succeeds if and only if it has the token and the holder of the current grant.",
		"Every grant has a higher token than all earlier grants of all leases, even after a restart or a failover.",
		"A node that is not the leader redirects the client to the leader, or responds 503 if it knows no leader.",
		"A change that was acknowledged is never lost, whether a node recovers from its log or from a snapshot.",
		"A grant does not expire until its TTL has passed since the client sent the acquire or the latest successful renew.",
		"A grant that is not renewed expires at most two seconds after its TTL has passed, counted from the latest acquire, renew or election.",
		"The leases depend only on the log: the same entries produce the same leases on every node and at any time.",
		"A new leader gives every grant its full TTL again, counted from the election.",
		"A node responds 307 or 503 only if the request has no effect, and 504 if it does not know the outcome.",
		"A response, including a refusal, reflects every change that was acknowledged before the request was sent.",
	},
	Prepare: exercise.Build,
	Stages: []exercise.Stage{
		{
			Name: "grant", About: "the leader grants, renews and releases leases", Limit: manyRequests,
			Check: directed(grantLasts, everyState, concurrentAcquires, requestsBehindRelease, independentRequests),
		},
		{Name: "redirect", About: "followers send clients to the leader", Check: directed(redirects)},
		{Name: "restart", About: "leases and tokens survive a restart", Check: directed(restartFromLog)},
		{Name: "snapshot", About: "a snapshot can replace the log", Check: directed(restartFromSnapshot, restartWithoutLeases, installSnapshot)},
		{
			Name: "expiry", About: "a grant expires after its TTL, and not before", Limit: manyRequests,
			Check: directed(
				plainExpiry, renewalPostponesExpiry, otherLeases, manyExpiries,
				unobservedExpiry(acquireSame), unobservedExpiry(renew), unobservedExpiry(release),
				successfulRequests, refusedRequests,
			),
		},
		{Name: "replay", About: "replaying the log gives the same leases", Check: directed(replayAfterExpiry)},
		{
			Name: "race", About: "an expiry does not undo a renewal",
			Check: directed(renewalRacesExpiry, newGrantRacesExpiry, requestsBehindExpiry, acquireOutlastsTimeout),
		},
		{
			Name: "failover", About: "a new leader restarts every TTL",
			Check: directed(leaderCrashes, renewalBeforeCrash, renewalAfterCrash, leaderReturns, expiryAfterRestore, expiryFails, silentFailover),
		},
		{
			Name: "unknown", About: "a deposed leader admits that it does not know the outcome",
			Check: directed(unknownOutcome(acquireAnother), unknownOutcome(release), unknownOutcome(renew), unknownOutcome(getSame)),
		},
		{
			Name: "reads", About: "no response comes from an outdated table", Limit: manyRequests,
			Check: directed(
				forEachCase(askDeposedLeader), forEachCase(askNewLeader), forEachCase(askWithLateAcknowledgement),
				forEachCase(askNodeWithoutLeader), forEachCase(askBehindEarlierRead),
			),
		},
		{Name: "chaos", About: "the rules hold for concurrent clients under random faults", Check: checkChaos},
	},
}
