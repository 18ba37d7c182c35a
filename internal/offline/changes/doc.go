// Package changes finds the changes between two versions of a repository that their rendered objects cannot show.
// A gate that compared only those objects would pass whatever it failed to render, so each changed file is accounted for.
//
// OtherEnvironments renders the roots, values and destinations that the options leave out, if the change touches them.
// Revisions finds the objects of Flux and Argo CD that move to another branch or tag.
//
// Unread sets aside the input of the setting render (output.go), and of the tools that are not run (tools.go).
// It assesses the rest: by the words of a file (mentions.go), and by rendering a chart in other ways (variants.go).
// These are held against what the policies select (selection.go): the objects that the reader left out (leftout.go,
// objectchange.go), the values of remote charts (opaque.go), and the files that no verdict shows (unreadlabels.go).
// The changes of charts that no rendering covers go to internal/offline/chartalone (alone.go).
//
// A chart's other environments are its files *values*.yaml, and the files beside a chosen one that have mostly its keys.
// Values in its folders tests, ci and .fixtures are only named, and so is the repair of a refused policy.
// A new release or custom resource is not judged if a rule allows all pods of its namespace.
// A chart that Flux, Argo CD or kustomize installs is not compared under the default deny of another.
// Neither is a chart whose policy has a fixed namespace that differs from the fixed one of the default deny.
//
// A changed values file in a chart counts as a further release if the chart does not render, or if the file ends in
// .gotmpl. A change of an unknown kind is not even named if it touches only images, versions, replicas, resources or
// annotations.
//
// If only one chart is chosen, a file elsewhere is an environment too if it has mostly the chart's keys and its change
// alters the policies. Each environment is rendered in every run, except a chart that the change cannot reach. The
// input of a helmfile includes the values and charts below its folder.
//
// A change is unread if it edits a value outside a chart that a policy's template uses, or a selected pod label in the
// values of a partial chart. It is not judged if it removes an object with unknown rules, edits a values file that is a
// template, or sets a label of a remote chart to a variable. A kustomization with a remote base is treated like a
// remote chart.
//
// An object has unknown rules if it is a refused policy, belongs to a network plugin, or has a podSelector or a list ingress or egress.
// In values, the labels of a service, an ingress, a serviceMonitor and the like do not count. In Terraform, Jsonnet and templates,
// a label counts if a selected key and its value come shortly after the word "label".
// In an unread values file, the values of a remote chart or a custom resource, a changed value is unread if it is a policy,
// lies below a key such as networkPolicy, or is a pod label that a policy selects.
//
// A changed policy of another root or destination counts as unread if the folder has a .weir.yaml, no flag chooses the
// root or destination, and no other environment has read it.
// So does a change in the rendered lines of a chart, if its policies differ only with another of its values files.
//
// # Neighbours
//
// cli/internal/workspace calls it. internal/offline/repo reads and renders for it, and does not import it.
//
// # Rules
//
// A change passes in silence only if it is of a sort that cannot alter a verdict.
// A field name whose meaning is guessed belongs into the table of guesses.go, with a reason and an example.
// Every file is read through a repo.Folder, which stays inside the repository.
//
// # Try it
//
//	bin/weir policy diff HEAD test/projects/testdata/loki
package changes
