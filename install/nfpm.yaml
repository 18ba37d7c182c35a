# The Debian and RPM packages. package.sh sets the variables and gathers the sources in one folder.
name: weir
version: ${VERSION}
arch: ${ARCH}
maintainer: The Weir authors
license: Apache-2.0
section: net
priority: optional
description: |-
  container networking and network policy with eBPF
  The node agent, its CNI plugin and proxy, and the command weir.
contents:
  - {src: bin/, dst: /usr/bin/}
  # Debian's runtimes look in /usr/lib, Fedora's in /usr/libexec, all others in /opt.
  - {src: weir-cni, dst: /usr/lib/cni/weir-cni}
  - {type: symlink, src: /usr/lib/cni/weir-cni, dst: /usr/libexec/cni/weir-cni, packager: rpm, file_info: {mode: 0777}}
  - {type: symlink, src: /usr/lib/cni/weir-cni, dst: /opt/cni/bin/weir-cni, file_info: {mode: 0777}}
  - {type: dir, dst: /etc/weir}
  - {type: dir, dst: /etc/weir/objects}
  - {type: config|noreplace, src: debian/weir.yaml, dst: /etc/weir/weir.yaml}
  - {src: debian/weir-agent.service, dst: /usr/lib/systemd/system/weir-agent.service}
  - {type: tree, src: doc, dst: /usr/share/doc/weir}
  - {type: tree, src: share, dst: /usr/share/weir}
  - {src: manual, dst: /usr/share}
scripts:
  postinstall: debian/postinst
  preremove: debian/prerm
  postremove: debian/postrm
deb:
  compression: gzip
rpm:
  buildhost: localhost
overrides:
  deb:
    depends: ["${LIBC}"]
    recommends: [containernetworking-plugins, iproute2]
  rpm:
    depends: [/usr/bin/nsenter]
    recommends: [containernetworking-plugins, iproute]
