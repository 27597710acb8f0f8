package materialized

import (
	"strings"
)

// RegionKey prefixes a row's key with the name of its region (a geo-partition). A key that already has the prefix is
// returned unchanged, unless the rest is empty or begins with @ or a colon.
// Other keys become REGION:@KEY, hashed if too long, which collides neither with an unchanged key nor with
// REGION:ID, the key prefix of one person's rows. If region is empty, the key is returned unchanged.
func RegionKey(region, key string) string {
	if region == "" {
		return key
	}
	if rest, ok := strings.CutPrefix(key, region+":"); ok && rest != "" && rest[0] != '@' && rest[0] != ':' {
		return key
	}
	if len(region)+len(":@")+len(key) > maxKeyBytes {
		key = hashKey(key)
	}
	return region + ":@" + key
}
