/** A backup target in Amazon S3, or on an S3-compatible server. */
import { hash } from 'node:crypto';
import { extname } from 'node:path/posix';
import * as s3 from '@aws-sdk/client-s3';
import { SynodError } from '#shared/base/errors.ts';
import { inPieces } from './pieces.ts';
import type { Content, StoredFile, Target } from './port.ts';
import { createClient } from './s3-client.ts';
import { failing } from './s3-errors.ts';

/**
 * The size of one part of a multipart upload, of which one is in memory at a time. S3 allows 10,000 parts, so a file
 * can have 156 GiB.
 */
export const PART_BYTES = 16 * 1024 * 1024;

/** `prefix` is empty, or ends with a slash. */
export async function s3Target(Bucket: string, prefix: string): Promise<Target> {
  const where = `s3://${Bucket}/${prefix}`.slice(0, -1);
  const client = await createClient();
  const objectOf = (name: string): { Bucket: string; Key: string } => ({ Bucket, Key: prefix + name });
  const ownFiles = { Bucket, Prefix: prefix, Delimiter: '/' };

  /**
   * Aborts the multipart uploads that a crash or failure left unfinished. Their parts do not show in listings, but are
   * billed.
   */
  async function abortUploads(extension: string): Promise<void> {
    const { Uploads = [] } = await client.send(new s3.ListMultipartUploadsCommand(ownFiles));
    // Skip uploads with another extension or in a subdirectory, which are not ours. Some servers ignore `Delimiter` in
    // this call.
    for (const { Key = '', UploadId } of Uploads)
      if (Key.startsWith(prefix) && !Key.includes('/', prefix.length) && extname(Key) === extension)
        await client.send(new s3.AbortMultipartUploadCommand({ Bucket, Key, UploadId }));
  }
  let tidied: Promise<void> | undefined;

  return {
    where,

    async put(name: string, content: Content): Promise<void> {
      const object = objectOf(name);
      const failed = failing(`write ${where}/${name}`);
      const Parts: { PartNumber: number; ETag: string | undefined }[] = [];
      let UploadId: string | undefined;
      try {
        for await (const Body of inPieces(content, PART_BYTES)) {
          if (UploadId === undefined && Body.length < PART_BYTES) {
            await client.send(new s3.PutObjectCommand({ ...object, ...withChecksum(Body) })).catch(failed);
            return;
          }
          if (UploadId === undefined) {
            // Ignore errors, so that the backup works without the permission to list and abort uploads.
            await (tidied ??= abortUploads(extname(name)).catch(() => undefined));
            ({ UploadId } = await client.send(new s3.CreateMultipartUploadCommand(object)).catch(failed));
          }
          if (Body.length === 0) break;
          const part = { ...object, UploadId, PartNumber: Parts.length + 1, ...withChecksum(Body) };
          const { ETag } = await client.send(new s3.UploadPartCommand(part)).catch(failed);
          Parts.push({ PartNumber: part.PartNumber, ETag });
        }
        const whole = { ...object, UploadId, MultipartUpload: { Parts } };
        await client.send(new s3.CompleteMultipartUploadCommand(whole)).catch(failed);
      } catch (error) {
        if (UploadId !== undefined)
          await client.send(new s3.AbortMultipartUploadCommand({ ...object, UploadId })).catch(() => {
            tidied = undefined;
          });
        throw error;
      }
    },

    async *get(name: string): AsyncIterable<Uint8Array> {
      try {
        const { Body } = await client.send(new s3.GetObjectCommand(objectOf(name)));
        yield* Body as AsyncIterable<Uint8Array>;
      } catch (error) {
        if (error instanceof s3.S3ServiceException && error.name === 'NoSuchKey')
          throw new SynodError('NOT_FOUND', `${where}/${name} is missing`);
        failing(`read ${where}/${name}`)(error);
      }
    },

    async has(name: string): Promise<boolean> {
      try {
        await client.send(new s3.HeadObjectCommand(objectOf(name)));
        return true;
      } catch (error) {
        if (error instanceof s3.S3ServiceException && error.name === 'NotFound') return false;
        return failing(`look for ${where}/${name}`)(error);
      }
    },

    async list(): Promise<StoredFile[]> {
      const files: StoredFile[] = [];
      let ContinuationToken: string | undefined;
      do {
        const command = new s3.ListObjectsV2Command({ ...ownFiles, ContinuationToken });
        const page = await client.send(command).catch(failing(`list ${where}`));
        for (const { Key = '', Size = 0 } of page.Contents ?? [])
          files.push({ name: Key.slice(prefix.length), bytes: Size });
        ContinuationToken = page.IsTruncated === true ? page.NextContinuationToken : undefined;
      } while (ContinuationToken !== undefined);
      // Skip hidden files, and the object with an empty name that a web console creates to represent a directory.
      return files.filter(({ name }) => /^[^.]/.test(name)).sort((a, b) => (a.name < b.name ? -1 : 1));
    },

    async remove(name: string): Promise<void> {
      await client.send(new s3.DeleteObjectCommand(objectOf(name))).catch(failing(`remove ${where}/${name}`));
    },

    close: (): void => client.destroy(),
  };
}

/**
 * Adds Content-MD5 to an upload. A bucket with Object Lock requires a checksum, and MD5 is the one that all servers
 * support.
 */
function withChecksum(Body: Buffer): { Body: Buffer; ContentMD5: string } {
  return { Body, ContentMD5: hash('md5', Body, 'base64') };
}
