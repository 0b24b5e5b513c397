// Copies the site's pages into one directory, because some are beside the code that they describe.
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';

import { files, root, sitePath } from './pages.ts';

const directory = join(import.meta.dirname, '.pages');
rmSync(directory, { recursive: true, force: true });
for (const file of files) cpSync(join(root, file), join(directory, sitePath(file)));
