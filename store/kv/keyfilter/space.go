package keyfilter

// SpaceBytes is the length of the prefix that the keys of one collection, index, stream or log of a fabric share.
const SpaceBytes = 10

// Space stands for all keys with one prefix.
type Space [SpaceBytes]byte

// End returns the first key after the space, or nil if there is none.
func (s Space) End() []byte {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i]++; s[i] != 0 {
			return s[:i+1]
		}
	}
	return nil
}
