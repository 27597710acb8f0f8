package encrypted

// Derive returns a key of 32 bytes for another purpose than files, from the key that Names lists under this name.
func (k *Keys) Derive(name string, salt []byte, purpose string) (secret []byte, found bool) {
	key, found := k.find(name)
	if !found {
		return nil, false
	}
	return derive(key.secret, salt, purpose, keyBytes), true
}
