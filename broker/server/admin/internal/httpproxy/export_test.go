package httpproxy

// OpenAPI is the description that the proxy serves.
var OpenAPI = openAPI

// Routes returns the routes as patterns of http.ServeMux.
func Routes() (patterns []string) {
	for _, r := range routes {
		patterns = append(patterns, r.method+" "+r.path)
	}
	return patterns
}
