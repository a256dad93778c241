package record

// RecoveryGap is the number of offsets that a partition skips when it is recovered from a lost quorum. Its lost
// records may have had any of the next offsets, and readers may hold positions among them. Empty batches fill the gap.
const RecoveryGap Offset = 1_000_000_000_000

// Distance counts the offsets from one up to another, without the gaps of recoveries. It is 0 if from is not before to.
// The result is too low if from is the offset of a lost record, or if the count itself comes close to RecoveryGap.
func Distance(from, to Offset) int64 {
	const lostMax = RecoveryGap / 1000 // A remainder that close to a whole gap begins at a lost record.
	rest := max(to-from, 0) % RecoveryGap
	if rest > RecoveryGap-lostMax {
		return 0
	}
	return int64(rest)
}
