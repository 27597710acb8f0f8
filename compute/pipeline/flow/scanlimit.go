package flow

// ScanShare returns how much of the limit for a join without an index a table takes. bytes is the sum of value.Memory. Above 1 the join fails.
func ScanShare(documents, bytes int) float64 {
	return max(float64(documents)/maxScanned, float64(bytes)/maxStepBytes)
}
