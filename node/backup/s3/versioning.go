package s3

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/selvedge-db/selvedge/node/backup"
)

const expiryRule = `{"ID":"selvedge","Status":"Enabled","Filter":{"Prefix":%q},"NoncurrentVersionExpiration":{"NoncurrentDays":1},"Expiration":{"ExpiredObjectDeleteMarker":true}}`

var _ backup.VersioningChecker = (*Bucket)(nil)

// CheckVersioning implements backup.VersioningChecker. If the bucket's settings are not readable, the reply to the last upload decides.
func (b *Bucket) CheckVersioning(ctx context.Context) (advice string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	versioning, err := b.client.GetBucketVersioning(ctx, b.Address.bucket)
	versioned := versioning.Enabled() || versioning.Suspended() // a suspension keeps the existing versions
	if err != nil {
		if b.isTransient(err) {
			return "", b.wrapError("read the versioning of", "", err)
		}
		versioned = b.sawVersion.Load()
	}
	if !versioned {
		return "", nil
	}
	advice = fmt.Sprintf("add this lifecycle rule to the bucket %s: "+expiryRule, b.Address.bucket, b.Address.prefix)
	switch rules, err := b.client.GetBucketLifecycle(ctx, b.Address.bucket); {
	case err == nil:
		if slices.ContainsFunc(rules.Rules, b.expiresVersions) {
			return "", nil
		}
	case b.isTransient(err):
		return "", b.wrapError("read the lifecycle rules of", "", err)
	case minio.ToErrorResponse(err).StatusCode != http.StatusNotFound:
		advice += "; the location cannot read the rules, so also grant it s3:GetLifecycleConfiguration and s3:GetBucketVersioning"
	}
	return advice, nil
}

// expiresVersions reports whether a rule removes all noncurrent versions in the folder.
func (b *Bucket) expiresVersions(r lifecycle.Rule) bool {
	f, expiry := r.RuleFilter, r.NoncurrentVersionExpiration
	prefix := cmp.Or(r.Prefix, f.Prefix, f.And.Prefix)
	f.Prefix, f.And.Prefix = "", "" // any other condition leaves some objects out
	return r.Status == "Enabled" && f.IsNull() && strings.HasPrefix(b.Address.prefix, prefix) && expiry.NoncurrentDays > 0 && expiry.NewerNoncurrentVersions == 0
}
