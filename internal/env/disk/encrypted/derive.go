package encrypted

// Derive returns a 32-byte key for a purpose other than file encryption. It derives it from the key that Names lists under this name.
func (k *Keys) Derive(name string, salt []byte, purpose string) (secret []byte, found bool) {
	key, found := k.find(name)
	if !found {
		return nil, false
	}
	return derive(key.secret, salt, purpose, keyBytes), true
}
