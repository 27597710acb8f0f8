package access

import (
	"crypto/sha256"
	"fmt"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// keyTombstoneID returns the key of the document in _config that marks an API key as removed.
// It covers the hash of the secret, so that the id can be used again with another secret.
func keyTombstoneID(id string, secretHash [sha256.Size]byte) string {
	return fmt.Sprintf("removed-key:%x", sha256.Sum256(append(secretHash[:], id...)))
}

// removalWrites returns the writes that remove an API key. A key of the operator's user root leaves a tombstone, because it may
// still be in a configuration file, from which Bootstrap would create it again. operatorTenant says that the tenant is that of
// the installation's operator.
func (r *records) removalWrites(tenant, id string, operatorTenant bool) ([]fabric.Write, error) {
	k, err := r.findKey(tenant, id)
	if err != nil {
		return nil, err
	}
	writes := []fabric.Write{fabric.NewWrite(fabric.Remove, keysCollection, tenant+":"+id, value.Null())}
	if k != nil && k.User == RootUser && operatorTenant {
		writes = append(writes, fabric.NewWrite(fabric.Upsert, configCollection, keyTombstoneID(id, k.sum), value.Object(field("keyid", value.String(id)))))
	}
	return writes, nil
}

// rootKeyRemoved reports whether the operator's user root had a key with this id and secret that was removed.
func (r *records) rootKeyRemoved(id, secret string) (bool, error) {
	_, found, err := r.read(configCollection, keyTombstoneID(id, sha256.Sum256([]byte(secret))))
	return found, err
}
