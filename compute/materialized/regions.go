package materialized

import (
	"strings"
)

// RegionKey prefixes a row's key with the name of its region (a child fabric). A document key that has the prefix stays as it is. Others also get
// an @, so that they collide neither with such a key nor with REGION:ID, the key prefix of one person's rows.
// An empty region changes nothing.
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
