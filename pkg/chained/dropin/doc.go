// Package dropin makes the runtime call weir-cni after another plugin, without editing that plugin's file, which its
// installer may rewrite at any time.
//
// The drop-in is NETWORK/90-weir.conf, which libcni 1.3 appends to the network of that name. For older runtimes, and
// for files that take no drop-ins, a merged copy of the network sorts before the original and follows it.
//
// A file that names a plugin which the runtime cannot find stops all pods. Neither the name of a platform nor the contents
// of a folder prove where the runtime looks, so the agent asks containerd, and installs the program itself. With other
// runtimes it relies on the settings, and on finding the network's plugins in that folder.
//
// # Neighbours
//
// The agent calls Await before it changes anything, gives Step to pkg/datapath/upkeep, and calls Withdraw at its end. Its cleanup
// calls Uninstall.
//
// # Rules
//
// The network is the first configuration of the folder, as for a kubelet's runtime. It keeps its name and CNI version.
// The program comes before the file, and goes after it. While nothing is enforced, the file goes with the agent; after a
// kill, weir-cni removes the merged copy at its next call.
package dropin
