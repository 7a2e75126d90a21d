#!/bin/sh
# Makes a build context for the image from a binary that is already built: context.sh OTTLA FOLDER
# Its Dockerfile is the last stage of the project's, so it needs no base image. It needs Debian's packages busybox-static and
# ca-certificates.
set -eu
ottla=$1 context=$2
here=$(dirname "$0")

if [ ! -x /bin/busybox ] || ldd /bin/busybox >/dev/null 2>&1; then
    echo "there is no static /bin/busybox: apt-get install busybox-static" >&2
    exit 1
fi
"$here/root.sh" "$ottla" /bin/busybox "$context/image"
sed -n 's|--from=build /image|image|; /^FROM scratch$/,$p' "$here/../../Dockerfile" >"$context/Dockerfile"
