package flow

// ScanLimitFraction returns the size of a table as a fraction of the limit for a join without an index. Above 1 the join fails. bytes
// is the sum of Value.Memory over the documents.
func ScanLimitFraction(documents, bytes int) float64 {
	return max(float64(documents)/maxScanned, float64(bytes)/maxStepBytes)
}
