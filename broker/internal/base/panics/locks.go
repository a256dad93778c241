package panics

// manualUnlocks are the functions that release a mutex without defer, and call a function or index a slice while they
// hold it. A panic that passes through one of them ends the process. TestManualUnlocks compares the list with the
// source. New code should use defer rather than extend the list.
var manualUnlocks = []string{
	"broker.life.stop",
	"broker/auth.Authenticator.EndSessions",
	"broker/group.Coordinator.CommitTxnOffsets",
	"broker/group.Coordinator.EndTxn",
	"broker/internal/server/grpcdoor.Unsent.hangUpStalled",
	"broker/queue.desk.stocked",
	"broker/replicas.Replica.update",
	"broker/replicas.openSlots.take",
	"broker/transactions.firstBatches.release",
	"partition.Replica.Reconcile",
	"partition.Replica.lastCheckpoint",
	"partition.fsm.Restore",
	"partition.keeper.save",
	"partition.sequencer.abandon",
	"partition.sequencer.settle",
	"partition.sequencer.submit",
	"raftlog.Log.ReadSealed",
	"raftlog.Log.SealedFiles",
	"raftlog.Log.Uncache",
	"raftlog.Log.getLog",
	"raftlog.Log.mayInstall",
	"raftlog.Log.placeOfIndex",
	"raftlog.Log.placeOfOffset",
	"raftlog.Log.pruneCheckpoints",
	"raftlog.Log.removeObsolete",
	"raftlog.Log.stateOnDisk",
	"raftlog.Log.syncInTurn",
	"raftlog.Log.syncUpTo",
	"raftlog.TailBudget.enforce",
}
