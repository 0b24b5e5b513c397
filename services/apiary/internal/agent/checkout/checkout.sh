# Checks out $URL in the directory $DIR, on $AGENT_BRANCH, or updates the checkout that is there. The arguments
# are options for git clone. The script exits with status 3 if the download exceeds $BLOCKS times 512 bytes. Otherwise,
# it prints one word for each thing that the checkout lacks, and one if it has moved files out of the way.
set -e
exec 2>&1
theirs=refs/remotes/origin/$AGENT_BRANCH

clone() {
	rm -rf "$DRAFT"
	if ! output=$(ulimit -c 0; ulimit -f "$BLOCKS"
		git clone --quiet --no-checkout --config push.default=current "$@" -- "$URL" "$DRAFT" 2>&1); then
		echo "$output"
		case $output in *index-pack*) exit 3 ;; esac
		exit 1
	fi
	cd "$DRAFT"
	# A shallow clone has only the default branch. With a pattern, it is no error that the thread's does not exist yet.
	if [ $# != 0 ]; then
		git config --add remote.origin.fetch "+refs/heads/$AGENT_BRANCH*:$theirs*"
		git fetch --quiet --depth=1 origin
	fi
	if [ "$BLOCKS" = unlimited ]; then
		git sparse-checkout set --no-cone '/.*' '!/.*/' '*.md' '/opencode.json*' \
			/.agents/ /.claude/ /.codex/ /.gemini/ /.opencode/
	fi
	if git show-ref --quiet --verify "$theirs"; then
		git checkout --quiet -B "$AGENT_BRANCH" "$theirs"
	else
		git checkout --quiet -b "$AGENT_BRANCH"
	fi
	# Only a complete checkout gets the final name. After a failed clone, the program can have written files there.
	if ! rmdir "$DIR" 2>/dev/null; then
		earlier=$(mktemp -d "$DIR-earlier-XXXXXX")
		mv "$DIR" "$earlier"
		echo moved:files
	fi
	mv "$DRAFT" "$DIR"
}

# In asking mode, a hook would run without a card.
quietly() { git -c core.hooksPath=/dev/null -c gc.auto=0 "$@" >/dev/null 2>&1; }

# Another agent or a person can have pushed. Git refuses a merge that would overwrite uncommitted work.
update() {
	cd "$DIR"
	quietly fetch --no-recurse-submodules origin || echo lacks:update
	if [ "$(git branch --show-current)" = "$AGENT_BRANCH" ]; then
		quietly merge --ff-only "$theirs" || true
	fi
}

# Each program reads skills from only one of $SKILL_DIRS. A link in the home directory offers it the others.
share_skills() {
	if [ -d "$DIR/$1/skills" ] && [ ! -e "$DIR/$2/skills" ] && [ ! -e "$HOME/$2/skills" ]; then
		mkdir -p "$HOME/$2" && ln -sfn "$DIR/$1/skills" "$HOME/$2/skills"
	fi
}

# A program that starts outside the checkout gets copies. A link could lead to one of the owner's files.
copy_instructions() {
	for dir in $SKILL_DIRS; do
		find "$HOME/$dir/skills" -prune -type l -delete 2>/dev/null || true
	done
	for name in $INSTRUCTION_FILES; do
		rm -f "../$name"
		if [ -f $name ] && [ ! -L $name ]; then cp $name ..; fi
	done
}

if [ -e "$DIR/.git" ]; then update; else clone "$@"; fi
cd "$DIR"
if [ "$STARTS_INSIDE" = true ]; then
	for from in $SKILL_DIRS; do
		for to in $SKILL_DIRS; do share_skills "$from" "$to" || true; done
	done
else
	copy_instructions
fi
if [ -e .git/shallow ]; then echo lacks:history; fi
if [ "$(git config --bool core.sparseCheckout)" = true ]; then echo lacks:files; fi
if git grep --quiet filter=lfs -- .gitattributes '*/.gitattributes'; then echo lacks:lfs; fi
