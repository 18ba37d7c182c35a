package source

import "time"

// Kubernetes is the name under which the API server is listed beside the folders. Its objects
// have the paths kubernetes/KIND/NAMESPACE/NAME, or kubernetes/KIND/NAME.
const Kubernetes = "kubernetes"

// Held stands for the text of an object whose present version is not known. The last good
// version of such an object stays in force.
const Held = ""

// Kind holds the objects of one kind of an API server. It must not be changed.
type Kind struct {
	Name    string            // "NetworkPolicy"
	Stored  bool              // the versions in force are kept on disk
	Objects map[string]string // JSON or Held, by namespace/name, or by name
	Problem string            // why Objects may be out of date; empty: they are current
	Since   time.Time         // of the problem
	Version string            // resource version up to which Objects has all changes; empty unless it is reported
}
