import { commandsPage } from './commands.ts';
import { errorsPage } from './errors.ts';
import { metricsPage } from './metrics.ts';
import { packagePage } from './package.ts';
import { rightsPage } from './rights.ts';
import { settingsPage } from './settings.ts';

/** Generates all pages of docs/reference from the repository at `root`. Returns their texts by path. */
export async function referencePages(root: string): Promise<Record<string, string>> {
  return {
    'docs/reference/commands.md': commandsPage(),
    'docs/reference/errors.md': errorsPage(),
    'docs/reference/metrics.md': await metricsPage(),
    'docs/reference/package.md': packagePage(root),
    'docs/reference/rights.md': rightsPage(),
    'docs/reference/settings.md': settingsPage(),
  };
}
