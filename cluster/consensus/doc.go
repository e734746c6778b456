// Package consensus is a part of a Holdfast node: it runs raft, with its log, snapshots and transport. The rest of
// the node uses it through [Runtime.Propose], [Runtime.Read] and [Runtime.Restore]. It knows the addresses of
// nodes in the state, but nothing about chains and where they belong.
//
// # Terms
//
// When this node is elected, the runtime calls Config.Lead with a [Term]. The callee
// waits for the term's barrier, starts the term with a clock, commits a first entry and
// then serves requests. Terms do not overlap: the next call comes after the previous one
// has returned.
//
// # Heartbeat
//
// Where a duration is named "heartbeat", it is raft's heartbeat timeout, which is also the election timeout and
// the leader's lease. raft cannot change that lease while it runs. So to change a follower's timeout, the
// goroutine of [Runtime.Run] starts a new raft server over the same log and state. A leader keeps the timeout with
// which it was elected (docs/internals/rules.md#s17). That goroutine also handles restores.
//
// # Undocumented behaviour of raft
//
// Holdfast relies on exactly these undocumented behaviours of hashicorp/raft and raft-boltdb. Each test
// runs the library itself. Add to the list and the tests before you rely on more.
//
//   - Only heartbeats have neither entries nor a previous entry. A goroutine of their own sends them at least five
//     times per timeout. Needed for pacing and timing heartbeats (consensus.TestRaftHeartbeats).
//   - A follower takes the commit index from any request that matches its log. Needed for telling followers of a
//     commit at once (consensus.TestRaftTakesCommitIndex).
//   - A refusal has NoRetryBackoff only if the previous entry does not match. Needed for finding a restore that
//     was never committed (consensus.TestRaftRefusals).
//   - TimeoutNow from any sender starts an election, in which voters ignore their leader. Needed for a hand-over
//     with a time limit, and for the early election (consensus.TestRaftTimeoutNow).
//   - A server starts no election while it stores entries or a snapshot, and has heard from its leader at their
//     end. Needed for answering heartbeats in its place (consensus.TestRaftIsBusyDuringSnapshot,
//     consensus.TestRaftHearsLeaderInEntries).
//   - A leader sends a snapshot in place of entries that someone else has deleted. Needed for Runtime.Compact
//     (consensus.TestRaftSendsSnapshotForDeletedEntries).
//   - raft asks for the first index before each compaction, and sends entries that a compaction has left. Needed
//     for keeping the log for a follower (cluster.TestFollowerCatchesUpWithOneSnapshot).
//   - A leader lists and opens its snapshots anew at each attempt to send one, and raft writes a snapshot on
//     request even if no entry is new. Needed for replacing one that cannot be read
//     (cluster.TestLeaderReplacesUnreadableSnapshot).
//   - The transport dials what the address provider returns, sets one deadline before each request, and closes a
//     stream when its peer does. Needed for naming instances, deadlines by progress, replacing an idle connection,
//     noticing a dead leader (consensus.TestRaftStreams).
//   - An election without a pre-vote sets LeadershipTransfer in its requests. Needed for dialing once per election
//     (cluster.TestElectionOnDeadStreams).
//   - raft shuts down after a store has ended one of its goroutines, and takes the error text not found for a
//     missing value. Needed for stopping without a panic when the disk fails
//     (logstore.TestFailedTermWriteIsNoPanic).
//   - The buckets and encoding of the log file, and the files of a snapshot. Needed for checking them before raft
//     opens them (logstore.TestSoundLogOpens, logstore.TestDamagedLog, logstore.TestDamagedSnapshots).
//
// # Concurrency
//
// [New] opens nothing. [Runtime.Open] starts raft, which stays idle until the node
// belongs to a cluster. The methods of a Runtime are safe for concurrent use, also before
// Open and after Close.
//
// To run a node in your program, use package agent.
package consensus
