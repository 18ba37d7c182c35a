package testmode

// FormerBuildFlag is for each go command that a test runs in the tree of a former version. Without inlining,
// its packages compile in half the time. The libraries keep their flags, so they come from the build cache.
const FormerBuildFlag = "-gcflags=github.com/weirnet/weir/...=-l -dwarf=false"
