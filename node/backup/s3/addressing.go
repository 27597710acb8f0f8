package s3

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// bucketLookup says whether requests name the bucket in the path or in the host.
func (c *Config) bucketLookup(endpoint *url.URL) (minio.BucketLookupType, error) {
	switch c.Addressing {
	case "", "auto":
		return minio.BucketLookupAuto, nil
	case "path":
		return minio.BucketLookupPath, nil
	case "virtual":
		if _, err := netip.ParseAddr(endpoint.Hostname()); err == nil {
			return 0, errors.New("addressing virtual needs an endpoint with a host name: use path for an IP address")
		}
		return minio.BucketLookupDNS, nil
	}
	return 0, fmt.Errorf("addressing %q: want auto, path or virtual", c.Addressing)
}

// setDualStack chooses between the hosts of Amazon S3 with and without IPv6. It refuses a choice that some request would not follow.
func (c *Config) setDualStack(client *minio.Client) error {
	if c.DualStack == "" || c.DualStack == "auto" {
		return nil
	}
	enabled, err := strconv.ParseBool(c.DualStack)
	switch u := *client.EndpointURL(); {
	case err != nil:
		return fmt.Errorf("dual-stack %q: want auto, true or false", c.DualStack)
	case !s3utils.IsAmazonEndpoint(u), s3utils.IsAmazonFIPSEndpoint(u), s3utils.IsAmazonPrivateLinkEndpoint(u), s3utils.IsAmazonExpressRegionalEndpoint(u):
		return errors.New("dual-stack applies only to the standard endpoints of Amazon S3: remove it, and give the host that you want as the endpoint")
	case !enabled && strings.Contains(u.Host, ".dualstack."):
		return errors.New("dual-stack false contradicts the dual-stack endpoint: change one of them")
	case enabled && c.region() == "" && s3utils.GetRegionFromURL(u) == "":
		return errors.New("dual-stack needs the region of the bucket: set $AWS_REGION, or backup.region of a location, or --region of a command")
	}
	client.SetS3EnableDualstack(enabled)
	return nil
}
