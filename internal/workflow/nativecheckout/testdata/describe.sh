# Prints what a checkout has left in the current directory, and what later commands do there. Commits appear by subject.
show() { label=$1; shift; echo $label: $("$@" 2>/dev/null || echo fails); }
subjects() { for sha in $(cat "$1"); do git log -1 --format=%s "$sha"; done | sort; }
gitdir=$(git rev-parse --absolute-git-dir)
set -f

show files sh -c 'find . -name .git -prune -o -type f -print | cut -c3- | sort'
[ ! -e x.bin ] || show lfs head -c 7 x.bin
show changes sh -c 'git diff-index --name-only HEAD; git status --short'
show HEAD git log -1 '--format=%s (%D)' --decorate-refs=HEAD --decorate-refs=refs/heads
show refs git for-each-ref '--format=%(refname:lstrip=1)=%(if)%(*subject)%(then)tag:%(*subject)%(else)%(subject)%(end)'
show commits sh -c 'git log --format=%s --all HEAD | sort'
show shallow subjects "$gitdir/shallow"

# The entries for /github/ are for the mounts of GitHub's containers. The action leaves config.worktree unused.
show config sh -c 'git config --local --list | grep -v gitdir:/github/ | sort'
show header git config --get-all "http.$SERVER/.extraheader"
reflog=logs/HEAD
[ -d .git ] || reflog= # the native checkout leaves none in a submodule
show layout sh -c "cd $gitdir; ls -d HEAD description hooks index info/exclude $reflog objects/info/alternates 2>/dev/null; true"

show fsck git fsck --no-dangling
show describe sh -c 'git describe --abbrev=0; git describe --abbrev=0 --tags'
show upstream git rev-parse --abbrev-ref '@{upstream}'
if [ -d .git ]; then
	show FETCH_HEAD git log -1 --format=%s FETCH_HEAD
	show push git push -q --dry-run
fi
show fetch sh -c 'git fetch -q && git log --format=%s --remotes | sort'
