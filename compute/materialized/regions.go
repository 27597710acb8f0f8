package materialized

import (
	"strings"
)

// RegionKey returns the key of a row in a region, which begins with that region. The key of a regional document stays as it is. Others get
// an @, so that they collide neither with such a key nor with the name of a data subject. An empty region changes nothing.
func RegionKey(region, key string) string {
	if region == "" {
		return key
	}
	if rest, ok := strings.CutPrefix(key, region+":"); ok && rest != "" && rest[0] != '@' && rest[0] != ':' {
		return key
	}
	if len(region)+len(":@")+len(key) > maxKeyBytes {
		key = hashed(key)
	}
	return region + ":@" + key
}
