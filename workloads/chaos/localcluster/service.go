package localcluster

// Service names an HTTP service.
type Service string

// The services.
const (
	Registry Service = "registry"
	Proxy    Service = "proxy"
)
