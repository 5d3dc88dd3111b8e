import { runMain } from '@naru/component';
import { program } from './program.ts';

void runMain(program);
