#!/bin/sh
# Unpacks Debian packages into a folder: unpack.sh FOLDER RELEASE PACKAGE...
# With an empty RELEASE they come from the machine's sources, with the dependencies that the machine lacks.
# apt gets lists and a cache of its own, so this needs no root and changes nothing outside the folder.
set -eu
folder=$1
release=$2
shift 2

work="$folder/apt"
mkdir -p "$work/lists/partial" "$work/archives/partial"
cd "$work/archives"
cat >"$work/apt.conf" <<END
#clear APT::Update;
Acquire::Retries "3";
Acquire::Languages "none";
APT::Sandbox::User "$(id -un)";
Debug::NoLocking "true";
Dir::Cache "$work";
Dir::State::Lists "$work/lists";
END
apt() { apt-get -qq -c "$work/apt.conf" "$@"; }

# On Debian, only its own archives are asked, without the other sources that the machine may have.
sources=$(apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE)' |
  grep -E '://[^/]+/debian(-security)?/ ' | sort -u)
if [ -n "$release" ]; then
  mirror=$(echo "$sources" | grep -m1 -o '.*/debian/') || { echo "apt has no Debian mirror" >&2; exit 1; }
  sources="$mirror $release"
fi
if [ -n "$sources" ]; then
  keys=/usr/share/keyrings/debian-archive-keyring.gpg
  echo "$sources" | sed "s|.*|deb [signed-by=$keys] & main|" >"$work/sources.list"
  echo "Dir::Etc { SourceList \"$work/sources.list\"; SourceParts \"/dev/null\"; };" >>"$work/apt.conf"
fi

# A source that fails only matters if the download fails too.
apt update || true
if [ -n "$release" ]; then
  apt download "$@"
else
  apt install --download-only --reinstall --no-install-recommends "$@"
fi
for file in *.deb; do dpkg-deb -x "$file" "$folder/root"; done
rm -rf "$work"
